import Addresses
import Bytes
import EtcdAPI

/// The first byte selects a message of etcd's API, and the rest is its encoding. Raft's messages are covered by ``PeerStreamTarget`` and
/// ``WALTarget``.
struct ProtobufTarget: FuzzTarget {
    /// Those with a decoder of their own, and enough of the others for every kind of field.
    private let types: [any Message.Type] = [
        InternalRaftRequest.self, TxnRequest.self, TxnResponse.self, PutRequest.self, DeleteRangeRequest.self, RangeRequest.self,
        RangeResponse.self, WatchRequest.self, WatchResponse.self, MemberAddRequest.self, MemberListResponse.self,
        MemberHeartbeat.self, ProxyReport.self,
        StatusResponse.self, HashKVResponse.self, LeaseTimeToLiveResponse.self, UserRecord.self, RoleRecord.self,
        HealthListResponse.self, ProclaimRequest.self,
    ]

    func seeds() throws -> [[UInt8]] {
        let entries = (SampleHistory.firstRequests.suffix(10) + SampleHistory.laterRequests).map {
            [0] + InternalRaftRequest(header: RequestHeader(id: 1), request: $0).encoded()
        }
        return entries
            + types.enumerated().compactMap { number, type in
                (type as? any SchemaMessage.Type).map { [UInt8(number)] + $0.schema.sample() }
            }
    }

    func run(_ input: [UInt8]) throws {
        guard let selector = input.first else { return }
        let type = types[Int(selector) % types.count]
        let bytes = Array(input.dropFirst())
        let decoded = Result { try type.init(decoding: bytes) }
        bytes.withUnsafeBytes { scan($0, as: type, isDecodable: (try? decoded.get()) != nil) }
        let message = try decoded.get()
        let encoded = message.encoded()
        verify((try? type.init(decoding: encoded))?.encoded() == encoded, "a decoded message survives a round trip")
        if let transaction = message as? TxnRequest { try? RequestCheck.transaction(transaction, limit: 128) }
        if let request = message as? MemberAddRequest { for url in request.peerURLs { _ = MemberURL(url) } }
    }

    /// The fast paths, which read a request without decoding it.
    private func scan(_ bytes: UnsafeRawBufferPointer, as type: any Message.Type, isDecodable: Bool) {
        let forms: [(any Message.Type, CanonicalForm.Message)] = [
            (PutRequest.self, .put), (DeleteRangeRequest.self, .deleteRange), (TxnRequest.self, .txn),
        ]
        for (formType, form) in forms where formType == type {
            verify(!CanonicalForm.holds(bytes, as: form) || isDecodable, "a request that is proposed undecoded can be decoded")
        }
        if type == PutRequest.self {
            verify(((try? BorrowedPutRequest(bytes)) != nil) == isDecodable, "both decoders of a put accept the same input")
        }
        if type == InternalRaftRequest.self {
            _ = try? InternalRaftRequest(outline: Array(bytes))
            _ = InternalRaftRequest.leaseGranted(by: Array(bytes))
        }
    }
}
