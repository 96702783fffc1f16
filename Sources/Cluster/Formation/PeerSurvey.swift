import Pods
import Records

/// The responses of the listed peers in one round.
public struct PeerSurvey: Sendable {
    public enum Response: Equatable, Sendable {
        /// The reason begins with the peer's address.
        case silent(String)
        /// The cluster is 0 unless a member has refused.
        case refused(String, cluster: UInt64)
        case report(HostReport)
    }

    public let peers: [String]
    let responses: [Response]

    public init(_ results: [(peer: String, response: Response)]) {
        peers = results.map(\.peer)
        // Two names may lead to one host, which must not confirm for both that it is empty.
        responses = results.map { peer, response in
            guard case .report(let report) = response, report.volume.cluster == nil, report.volume.peerURLs != [peer] else {
                return response
            }
            return .silent("\(PeerList.text([peer])): the host \(PeerList.text(report.volume.peerURLs)) responds there")
        }
    }

    /// nil for a peer that has sent none.
    public var reports: [HostReport?] { responses.map { if case .report(let report) = $0 { report } else { nil } } }

    /// The clusters that a recovery or a restore has replaced.
    var predecessors: [UInt64] { reports.flatMap { $0?.predecessors ?? [] } }

    /// The members that have accepted the secret, without those of predecessors. Those that serve come first, led by the leader.
    public var members: [(peer: Int, cluster: PodReport.Cluster)] {
        func rank(_ cluster: PodReport.Cluster) -> Int { !cluster.isServing ? 2 : cluster.isLeader ? 0 : 1 }
        return reports.enumerated().compactMap { peer, report in report?.volume.cluster.map { (peer, $0) } }
            .filter { !predecessors.contains($0.1.id) }.sorted { rank($0.1) < rank($1.1) }
    }

    /// Also of members that have refused the secret.
    var clusters: [(peer: Int, id: UInt64)] {
        members.map { ($0.peer, $0.cluster.id) }
            + responses.enumerated().compactMap { peer, response in
                guard case .refused(_, let id) = response, id != 0, !predecessors.contains(id) else { return nil }
                return (peer, id)
            }
    }

    public var twoClusters: String? {
        guard Set(clusters.map(\.id)).count > 1 else { return nil }
        return "the peers belong to different clusters: \(clusterText). "
            + "On the hosts of the wrong one, stop the member and run quorate leave --force"
    }

    var clusterText: String {
        clusters.map { "\(names([$0.peer])) is in cluster \(MemberIdentity.text($0.id))" }.joined(separator: ", ")
    }

    public var refusal: String? {
        for case (let peer, .refused(let reason, let cluster)) in responses.enumerated() {
            let remedy: String =
                "; use its current secret, or set a new one with quorate invite member --secret-file on a member's host"
            return "\(names([peer])): \(reason)" + (cluster == 0 ? "" : remedy)
        }
        return nil
    }

    public var silence: [String] { responses.compactMap { if case .silent(let reason) = $0 { reason } else { nil } } }

    func names(_ indices: [Int]) -> String { PeerList.text(indices.map { peers[$0] }) }
}
