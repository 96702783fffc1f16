import Bytes
import LinuxHost

/// The revoked names. The set only grows, so members agree whatever the order in which they merge their copies, and no clock is involved.
public struct Revocations: Equatable, Sendable {
    /// For a command that revokes a name.
    public static let limit: Int = 1_000
    /// Commands on several hosts may pass the limit together. This keeps the file, and a grant that contains it, below 1 MiB.
    private static let capacity: Int = 2_000

    public private(set) var names: Set<String> = []

    public init() {}

    /// Empty if the file is missing.
    public init(file: String) throws {
        guard let bytes = try SmallFile.contentsIfPresent(file) else { return }
        guard let entries = (try? JSON(parsing: bytes))?.array, entries.allSatisfy({ $0.string != nil }) else {
            throw EnrolmentError("\(file) is corrupt: copy it from another member, or delete it and revoke the names again")
        }
        try merge(entries.compactMap(\.string))
    }

    public static func isValid(_ name: String) -> Bool { (1...64).contains(name.unicodeScalars.count) }

    /// For names that are revoked for the first time. Adds all or none.
    public mutating func add(_ added: some Sequence<String>) throws(EnrolmentError) {
        try insert(added, upTo: max(Self.limit, names.count))
    }

    /// The same for names that were revoked elsewhere.
    public mutating func merge(_ added: some Sequence<String>) throws(EnrolmentError) { try insert(added, upTo: Self.capacity) }

    private mutating func insert(_ added: some Sequence<String>, upTo count: Int) throws(EnrolmentError) {
        let all: Set<String> = names.union(added)
        guard all.allSatisfy(Self.isValid) else { throw EnrolmentError("a revoked name must have 1 to 64 characters") }
        guard all.count <= count else { throw EnrolmentError("at most \(Self.limit) names can be revoked") }
        names = all
    }

    public func requireAbsent(_ name: String) throws(EnrolmentError) {
        if names.contains(name) { throw EnrolmentError("the name \(GoText.quoted(name)) is revoked: choose another") }
    }

    public var json: JSON { .array(names.sorted().map(JSON.string)) }

    public func write(to file: String) throws { try PrivateFile.write(json.text() + "\n", to: file) }
}
