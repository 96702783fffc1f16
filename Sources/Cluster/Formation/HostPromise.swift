import Bytes
import Enrolment
import Rebuild

/// What a host without a member keeps on its disk between runs of `init --peers`.
public struct HostPromise: Equatable, Sendable {
    /// One attempt to bootstrap a cluster.
    public struct Bootstrap: Equatable, Sendable {
        /// The URL of the first peer, and its ``HostPromise/id``.
        public let first: String
        public let id: UInt64
    }

    /// Random, and drawn anew when the list changes. No other disk or list has the same.
    public let id: UInt64
    public let peers: [String]
    /// The only one in which this host takes part.
    public var bootstrap: Bootstrap?
    /// This host has asked for the removal of its lost member, which must not pass for the operator's.
    public var isReplacing: Bool = false

    /// A promise to another host outlasts a change of the list.
    public init(after stored: HostPromise?, peers: [String], drawing fresh: UInt64) {
        (id, self.peers) = (stored.flatMap { $0.peers == peers ? $0.id : nil } ?? max(1, fresh), peers)
        (bootstrap, isReplacing) = (stored?.bootstrap, stored?.isReplacing == true)
    }

    public init?(_ json: JSON) {
        guard let id = json["id"]?.id, id != 0, let peers = json["peers"]?.list(\.string), let first = json["first"]?.string,
            let promised = json["bootstrap"]?.id, let isReplacing = json["replacing"]?.bool
        else { return nil }
        (self.id, self.peers, self.isReplacing) = (id, peers, isReplacing)
        bootstrap = promised == 0 ? nil : Bootstrap(first: first, id: promised)
    }

    public var json: JSON {
        .fields([
            "id": .id(id), "peers": JSON(texts: peers), "first": .string(bootstrap?.first ?? ""),
            "bootstrap": .id(bootstrap?.id ?? 0), "replacing": .bool(isReplacing),
        ])
    }
}
