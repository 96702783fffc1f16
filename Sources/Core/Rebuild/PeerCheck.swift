import Member
import Raft
import Records

/// Finds out from other members whether this one must stop: its cluster has been replaced, or another process has taken its place.
public struct PeerCheck: Sendable {
    /// What distinguishes a member's process from one on a clone of its host.
    public struct Process: Sendable {
        /// See ``RebuildReport/instance``.
        public let instance: String
        /// The peer URLs that certainly lead to this process, and so are not queried.
        public let peerURLs: [String]

        public init(instance: String, peerURLs: [String]) { (self.instance, self.peerURLs) = (instance, peerURLs) }
    }

    public enum Verdict: Equatable, Sendable {
        case mayRun
        case superseded(Suspension)
        case duplicate(explanation: String)
    }

    private let cluster: UInt64
    private let member: MemberID
    private let origin: String?
    private let process: Process?
    private var visited: Set<String>
    /// The members whose reports ``handle(_:)`` needs next.
    public private(set) var targets: [MemberRecord]

    /// - Parameter process: nil to look for no duplicate.
    public init(
        cluster: UInt64, member: MemberID, members: [MemberRecord], record: RebuildRecord?, process: Process?,
        isConnected: (MemberID) -> Bool = { _ in false }
    ) {
        (self.cluster, self.member, origin) = (cluster, member, record?.id)
        // The clone of a lone member is a separate cluster.
        self.process = members.count > 1 ? process : nil
        visited = Set(process?.peerURLs ?? [])
        targets = members.filter { $0.id != member && !isConnected($0.id) } + (record?.missing(from: members) ?? [])
        targets += otherAddresses(in: members)
    }

    /// Takes a report or nil for each target. Returns nil if there are new targets.
    public mutating func handle(_ reports: [RebuildReport?]) -> Verdict? {
        var listed: [MemberRecord] = []
        for case let (target, report?) in zip(targets, reports) {
            if let suspension = Suspension(of: member, in: cluster, origin: origin, supersededBy: report, from: target) {
                return .superseded(suspension)
            }
            if let process, let explanation = report.duplication(of: member, in: cluster, instance: process.instance, at: target)
            {
                return .duplicate(explanation: explanation)
            }
            if report.cluster == cluster, target.id != member { listed += report.members }
        }
        targets = otherAddresses(in: listed)
        return targets.isEmpty ? .mayRun : nil
    }

    /// A clone may have moved this member to another address, which only the others know.
    private mutating func otherAddresses(in members: [MemberRecord]) -> [MemberRecord] {
        let urls: [String] = process == nil ? [] : members.filter { $0.id == member }.flatMap(\.peerURLs)
        return urls.filter { visited.insert($0).inserted }.map { MemberRecord(id: member, peerURLs: [$0]) }
    }
}

extension RebuildReport {
    /// An explanation, if this report comes from another process that runs as the given member.
    /// - Parameter instance: of the member on this host; nil if it is not running.
    public func duplication(of id: MemberID, in cluster: UInt64, instance: String?, at address: MemberRecord) -> String? {
        guard isRunning, self.cluster == cluster, member == id, self.instance != instance else { return nil }
        let name: String = members.first { $0.id == id }?.label ?? MemberIdentity.text(id)
        return "this host has a duplicate of \(name), which is running at \(address.peerURLs.joined(separator: ",")): "
            + "run quorate leave --force here, and then quorate join for another member, or quorate init --from SOURCE for a copy of the cluster"
    }
}
