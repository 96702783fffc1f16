import Bytes

/// A member's part in a rotation, and who is connected to it.
public struct RotationReport: Sendable {
    /// A holder with one of its keys.
    public struct User: Hashable, Sendable {
        public let holder: Holder
        /// Fingerprints.
        public let key: String
        public let authority: String

        public init(holder: Holder, key: String, authority: String) {
            (self.holder, self.key, self.authority) = (holder, key, authority)
        }

        init?(_ json: JSON) {
            guard let holder = Holder(json) else { return nil }
            self.init(holder: holder, key: json.text(of: "key"), authority: json.text(of: "ca"))
        }

        var json: JSON {
            JSON([
                "kind": .string(holder.kind.rawValue), "name": .string(holder.name), "key": .string(key),
                "ca": .string(authority),
            ])
        }

        /// As in ``Rotation/proxies``; nil for a client or member.
        public var proxy: String? { holder.kind == .proxy ? Rotation.fingerprint(proxy: holder.name, key: key) : nil }
    }

    /// The hash of the member's public key, as it claims. The CA keys are sent only to a server that proves to have that key.
    public let keyHash: [UInt8]
    /// Of its current or last rotation; empty if there was none.
    public let id: String
    public let stage: RotationStage
    public let users: [User]
    /// The confirmed proxies to which it has issued a new certificate since it started.
    public let followers: [String]
    /// How many proxies can follow a rotation at this member.
    public private(set) var mostProxies: Int = Rotation.mostProxies

    /// Earlier releases have lower limits on proxies and on the size of a request.
    var isOfEarlierRelease: Bool { mostProxies == Rotation.mostInlineProxies }
    /// Earlier releases report at most 4,000 users, and leave out those of the rotation's new CA first.
    public var mayOmitUsers: Bool {
        isOfEarlierRelease && users.count >= 4_000 && (stage == .finished || !users.contains { $0.authority == id })
    }

    public init(keyHash: [UInt8], rotation: Rotation?, users: [User], followers: [String]) {
        (self.keyHash, id, stage) = (keyHash, rotation?.id ?? "", rotation?.stage ?? .unaware)
        (self.users, self.followers) = (users, followers)
    }

    public init(_ json: JSON) throws(EnrolmentError) {
        guard let stage = RotationStage(json), let hash = Array(json.text(of: "key").utf8).withUnsafeBytes(Base64.decode),
            hash.count == 32
        else { throw EnrolmentError("the member's report is malformed") }
        (keyHash, id, self.stage, followers) = (hash, json.text(of: "id"), stage, json.texts(of: "followers"))
        users = (json["users"]?.array ?? []).compactMap { User($0) }
        mostProxies = Int(json.text(of: "most-proxies")) ?? Rotation.mostInlineProxies
    }

    public var json: JSON {
        JSON([
            "key": .string(Base64.encode(keyHash)), "id": .string(id), "stage": stage.json, "users": .array(users.map(\.json)),
            "followers": JSON(texts: followers), "most-proxies": .string(String(mostProxies)),
        ])
    }
}
