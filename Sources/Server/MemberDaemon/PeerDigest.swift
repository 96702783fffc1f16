import Bytes
import MVCC
import Member
import Raft

/// The routes on the peer port that Quorate's members use to verify and repair their data, and their JSON. etcd answers them with 404.
enum PeerDigest {
    /// `GET ?INDEX`: a ``DigestResponse``.
    static let digestPath = "/quorate/digest"
    /// `GET`: the id of the member that the page file is an unverified copy of, in decimal; 0 if there is none.
    static let originPath = "/quorate/origin"
    /// `POST`, with a ticket: commits a checkpoint and returns it.
    static let checkpointPath = "/quorate/checkpoint"
    /// `POST ?OFFSET`, with a ticket: the next chunk of the page file, or nothing after the last one. Offset 0 starts a transfer.
    static let databasePath = "/quorate/database"
    /// The same, but it starts a transfer only if checksums cover the whole page file, and no comparison speaks against it.
    static let sealedDatabasePath: String = "/quorate/sealed-database"
    /// `GET`: 200 if the request's ticket is that of a repair in progress here.
    static let ticketPath = "/quorate/ticket"
    static let ticketField = "x-quorate-ticket"
    /// The body of status 403 for a request with a ticket, if its sender can never be served.
    static let removed: String = "the sender was removed from this cluster\n"

    static func encode(_ response: DigestResponse) -> JSON {
        guard case .digest(let digest) = response else { return .object([JSON.Field("behind", .bool(response == .behind))]) }
        var fields = [JSON.Field("copiedFrom", .integer(digest.copiedFrom ?? 0))]
        if let checkpoint = digest.checkpoint { fields.append(JSON.Field("checkpoint", encode(checkpoint))) }
        if let keys = digest.keys, let history = digest.history {
            let numbers = [
                UInt64(keys.hash), UInt64(history), UInt64(bitPattern: keys.compactRevision), keys.coversObsolete ? 1 : 0,
            ]
            fields.append(JSON.Field("keys", .array(numbers.map(JSON.integer))))
        }
        return .object(fields)
    }

    /// nil if the JSON is no response.
    static func response(in json: JSON) -> DigestResponse? {
        if let isBehind = json["behind"]?.bool { return isBehind ? .behind : .missed }
        guard let checkpoint = json["checkpoint"].flatMap(checkpoint(in:)), let source = json["copiedFrom"]?.uint64 else {
            return nil
        }
        var digest = DataDigest(keys: nil, checkpoint: checkpoint, copiedFrom: source == 0 ? nil : source)
        if let keys = json["keys"] {
            guard let numbers = numbers(in: keys, count: 4) else { return nil }
            digest.keys = KeyValueHash(
                hash: UInt32(truncatingIfNeeded: numbers[0]), compactRevision: Int64(bitPattern: numbers[2]),
                revision: checkpoint.revision, coversObsolete: numbers[3] != 0)
            digest.history = UInt32(truncatingIfNeeded: numbers[1])
        }
        return .digest(digest)
    }

    static func encode(_ checkpoint: StateCheckpoint) -> JSON {
        let numbers = [
            checkpoint.index, UInt64(bitPattern: checkpoint.revision), checkpoint.state, checkpoint.leaseTTLs.basis,
            checkpoint.leaseTTLs.digest, checkpoint.passwords.basis, checkpoint.passwords.digest,
        ]
        return .array(numbers.map(JSON.integer))
    }

    static func checkpoint(in json: JSON) -> StateCheckpoint? {
        guard let numbers = numbers(in: json, count: 7) else { return nil }
        var checkpoint = StateCheckpoint(index: numbers[0], revision: Int64(bitPattern: numbers[1]))
        checkpoint.state = numbers[2]
        (checkpoint.leaseTTLs.basis, checkpoint.leaseTTLs.digest) = (numbers[3], numbers[4])
        (checkpoint.passwords.basis, checkpoint.passwords.digest) = (numbers[5], numbers[6])
        return checkpoint
    }

    /// A later release may append more.
    private static func numbers(in json: JSON, count: Int) -> [UInt64]? {
        let numbers = json.array?.prefix(count).compactMap(\.uint64)
        return numbers?.count == count ? numbers : nil
    }
}
