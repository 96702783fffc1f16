import Bytes

/// What a member says of its release (`GET /version` on a peer port).
public struct PeerVersions: Equatable, Sendable {
    public var server: ClusterVersion?
    /// Nil while the cluster has not agreed on one.
    public var cluster: ClusterVersion?
    /// It names itself Quorate, in a field that etcd's members do not write and do not look at.
    public var isQuorate: Bool
    /// A Quorate member that is stopping. It does not report ``isQuorate``, because etcd may take over its directory.
    public var isStopping: Bool

    public init(server: ClusterVersion?, cluster: ClusterVersion?, isQuorate: Bool = false, isStopping: Bool = false) {
        self.server = server
        self.cluster = cluster
        self.isQuorate = isQuorate
        self.isStopping = isStopping
    }

    public init(decodingJSON bytes: [UInt8]) throws(DecodeError) {
        let json: JSON
        do { json = try JSON(parsing: bytes) } catch { throw .invalid(error.description) }
        server = json["etcdserver"]?.string.flatMap { try? ClusterVersion(parsing: $0.release) }
        cluster = json["etcdcluster"]?.string.flatMap { try? ClusterVersion(parsing: $0.release) }
        isQuorate = json["quorate"]?.string != nil
        isStopping = json["quorateStopping"]?.string != nil
    }
}

extension String {
    /// A version without what marks a pre-release (`3.6.0-rc.1`).
    fileprivate var release: String { String(prefix { $0 != "-" && $0 != "+" }) }
}
