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
    /// Its `Lock` and `Campaign` calls write the keys that they find, as Quorate's do from release 0.8 on.
    public var claimsLockKeys: Bool = false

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
        let release: String? = (json["quorate"] ?? json["quorateStopping"])?.string?.release
        claimsLockKeys = release.flatMap { try? ClusterVersion(parsing: $0) }.map { $0 >= ClusterVersion(0, 8) } ?? false
    }
}

extension String {
    /// A version without what marks a pre-release (`3.6.0-rc.1`).
    fileprivate var release: String { String(prefix { $0 != "-" && $0 != "+" }) }
}
