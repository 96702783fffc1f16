import Bytes

/// How a command changes `revoked.json` and the cluster record of a running member, which is their only writer.
public enum RevocationRequest: Equatable, Sendable {
    public static let controlPath: String = "/v1/revoke"

    case revoke(String)
    /// Adds the record's names, and replaces a corrupt record with it.
    case restore(ClusterRecord)
    /// Merges it into the record's.
    case admit(PeerPolicy)

    public init?(_ json: JSON) {
        let restore: Self? = json["record"].flatMap(ClusterRecord.init).map(Self.restore)
        let admit: Self? = json["policy"].flatMap(PeerPolicy.init).map(Self.admit)
        guard let request = json["name"]?.string.map(Self.revoke) ?? restore ?? admit else { return nil }
        self = request
    }

    public var json: JSON {
        switch self {
        case .revoke(let name): .fields(["name": .string(name)])
        case .restore(let record): .fields(["record": record.json])
        case .admit(let policy): .fields(["policy": policy.json])
        }
    }
}
