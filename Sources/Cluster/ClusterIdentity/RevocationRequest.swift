import Bytes

/// How a command changes `revoked.json` and the cluster record of a running member, which is their only writer.
public enum RevocationRequest: Equatable, Sendable {
    public static let controlPath: String = "/v1/revoke"

    case revoke(String)
    /// Revokes the keys of the host of the former member with this label.
    case revokeHost(String)
    /// Adds the record's names, and replaces a corrupt record with it.
    case restore(ClusterRecord)
    /// Merges it into the record's.
    case admit(PeerPolicy)

    public init?(_ json: JSON) {
        let restore: Self? = json["record"].flatMap(ClusterRecord.init).map(Self.restore)
        let admit: Self? = json["policy"].flatMap(PeerPolicy.init).map(Self.admit)
        let host: Self? = json["host"]?.string.map(Self.revokeHost)
        guard let request = json["name"]?.string.map(Self.revoke) ?? host ?? restore ?? admit else { return nil }
        self = request
    }

    public var json: JSON {
        switch self {
        case .revoke(let name): .fields(["name": .string(name)])
        case .revokeHost(let label): .fields(["host": .string(label)])
        case .restore(let record): .fields(["record": record.json])
        case .admit(let policy): .fields(["policy": policy.json])
        }
    }
}
