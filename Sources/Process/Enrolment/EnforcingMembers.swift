import Bytes
import LinuxHost

/// The other members whose last response showed that they enforce revocations. One that is down cannot show it any other way.
public struct EnforcingMembers: Equatable, Sendable {
    /// The client URLs of each, joined.
    private var members: Set<String> = []

    public init() {}

    /// Empty if the file is missing or corrupt.
    public init(_ pki: PKIDirectory) {
        let json: JSON? = SmallFile.read(Self.file(pki)).flatMap { try? JSON(parsing: $0) }
        members = Set((json?.array ?? []).compactMap(\.string))
    }

    public func write(to pki: PKIDirectory) throws {
        try PrivateFile.write(JSON(texts: members.sorted()).text() + "\n", to: Self.file(pki))
    }

    public func contains(_ urls: [String]) -> Bool { members.contains(Self.name(urls)) }

    /// - Parameter failure: of a request for the member's revocations; nil if it succeeded.
    public mutating func note(_ urls: [String], failure: EnrolmentError?) {
        if failure == nil { members.insert(Self.name(urls)) }
        if failure?.suggestsOlderMember == true { members.remove(Self.name(urls)) }
    }

    public mutating func keep(only current: [[String]]) { members.formIntersection(current.map(Self.name)) }

    public static func file(_ pki: PKIDirectory) -> String { pki.path + "/enforcing-members" }
    private static func name(_ urls: [String]) -> String { urls.sorted().joined(separator: ",") }
}
