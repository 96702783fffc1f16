import Bytes
import Raft

/// How this host's wall clock differs from its peers'. Consensus does not use it, but certificates, tokens and backups do.
public struct ClockComparison: Sendable {
    /// In seconds. Far more than a slow probe could explain.
    private static let notable: Int64 = 30
    /// Certificates are backdated by an hour at most. Beyond half of that, hosts may soon reject each other's new ones.
    private static let harmful: Int64 = 1_800

    /// Seconds by which this host is ahead of most peers; 0 unless that is notable.
    public private(set) var ownOffset: Int64 = 0
    /// The peers whose clocks differ although this host's agrees with most, with the seconds by which they are ahead.
    private var others: [(id: MemberID, offset: Int64)] = []

    public init() {}

    /// - Parameter peers: all that are connected, with the seconds by which they are ahead.
    public init(_ peers: [(id: MemberID, offset: Int64)]) {
        let differing: [(id: MemberID, offset: Int64)] = peers.filter { $0.offset.magnitude >= Self.notable }
        let side: [Int64] = differing.map(\.offset).filter { offset in
            let agreeing: Int = differing.count { ($0.offset > 0) == (offset > 0) }
            return agreeing >= 2 && 2 * agreeing > peers.count
        }
        if let nearest = side.min(by: { $0.magnitude < $1.magnitude }) { ownOffset = 0 &- nearest } else { others = differing }
    }

    public var breaksCertificates: Bool { ownOffset.magnitude > Self.harmful }

    func warnings(_ name: (MemberID) -> String) -> [String] {
        guard ownOffset == 0 else { return ["this host's clock is \(Self.text(ownOffset)) the other members'"] }
        return others.map { "the clock of \(name($0.id)) is \(Self.text($0.offset)) this host's" }
    }

    /// In whole minutes, so that the text stays the same from one probe to the next.
    private static func text(_ offset: Int64) -> String {
        let minutes = Int64((min(offset.magnitude, 1 << 32) + 30) / 60)
        return GoText.duration(.seconds(minutes * 60)) + (offset > 0 ? " ahead of" : " behind")
    }
}
