import Bytes
import ClusterIdentity
import Enrolment
import Pods
import Rebuild

/// What a member, or a host that waits in `init --peers`, reports to a host with the secret.
public struct HostReport: Equatable, Sendable {
    /// Its `peerURLs` hold a waiting host's entry of the list, and its `reason` says why that host is not empty.
    public let volume: PodReport
    public let name: String
    /// A member's are the cluster's stored list.
    public let peers: [String]
    /// The bootstrap that the host has promised itself to, or that has created the member's cluster; 0 for none.
    public let bootstrap: UInt64
    public let predecessors: [UInt64]
    /// The waiting host was given `--from`.
    public var expectsRestore: Bool = false
    /// Its command is about to fail.
    public var isStopping: Bool = false

    /// - Parameter trace: what shows that a cluster has existed.
    public init(waitingAt url: String, name: String, _ promise: HostPromise, trace: String?) {
        var volume = PodReport(peerURLs: [url], size: 0, state: .empty(promise.id, hasOldData: trace != nil))
        volume.reason = trace
        (self.volume, self.name, peers, bootstrap, predecessors) = (volume, name, promise.peers, promise.bootstrap?.id ?? 0, [])
    }

    public init(_ cluster: PodReport.Cluster, _ record: ClusterRecord) {
        (volume, name) = (PodReport(peerURLs: [], size: 0, state: .open(cluster)), cluster.member(cluster.member)?.name ?? "")
        (peers, bootstrap, predecessors) = (record.policy?.peers ?? [], record.policy?.bootstrap ?? 0, record.predecessors)
    }

    public init?(_ json: JSON) {
        guard let volume = json["volume"].flatMap({ PodReport(decodingJSON: $0.bytes()) }),
            let bootstrap = json["bootstrap"]?.id, let predecessors = json["predecessors"]?.ids
        else { return nil }
        (self.volume, self.bootstrap, self.predecessors) = (volume, bootstrap, predecessors)
        (name, peers) = (json.text(of: "name"), json.texts(of: "peers"))
        (expectsRestore, isStopping) = (json["restore"]?.bool == true, json["stopping"]?.bool == true)
    }

    public var json: JSON {
        .fields([
            "volume": volume.json, "name": .string(name), "peers": JSON(texts: peers), "bootstrap": .id(bootstrap),
            "predecessors": .ids(predecessors), "restore": .bool(expectsRestore), "stopping": .bool(isStopping),
        ])
    }
}
