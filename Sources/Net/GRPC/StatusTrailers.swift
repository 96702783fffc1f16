import HTTP

/// What a member adds to the Status call for proxies, because etcd's message has no fields for it. Empty values are not sent.
public struct StatusTrailers: Sendable {
    private static let zoneName: StaticString = "quorate-zone"
    private static let membersName: StaticString = "quorate-members"
    private static let predecessorsName: StaticString = "quorate-replaces"
    private static let longestValue: Int = 63

    public var zone: String
    /// Changes when a member, or a member's client URL, does.
    public var membersDigest: String
    /// The clusters that this one has replaced through a recovery or a restore, the newest last. Three are sent.
    public var predecessors: [UInt64]

    public init(zone: String = "", membersDigest: String = "", predecessors: [UInt64] = []) {
        self.predecessors = predecessors
        self.zone = zone
        self.membersDigest = membersDigest
    }

    /// A value that is too long counts as missing.
    public init(_ trailers: HeaderBlock) {
        func value(_ name: StaticString) -> String {
            trailers.firstString(name).flatMap { $0.utf8.count <= Self.longestValue ? $0 : nil } ?? ""
        }
        self.init(
            zone: value(Self.zoneName), membersDigest: value(Self.membersName),
            predecessors: value(Self.predecessorsName).split(separator: ",").compactMap { UInt64($0, radix: 16) })
    }

    public var fields: [HTTPField] {
        let replaced: String = predecessors.suffix(3).map { String($0, radix: 16) }.joined(separator: ",")
        return [(Self.zoneName, zone), (Self.membersName, membersDigest), (Self.predecessorsName, replaced)]
            .filter { !$1.isEmpty }.map { HTTPField($0.description, $1) }
    }
}
