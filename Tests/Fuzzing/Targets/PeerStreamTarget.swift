import Bytes
import PeerTransport
import Raft

/// The first byte selects the kind of stream and the size of the reads. The rest is what a peer sends.
struct PeerStreamTarget: FuzzTarget {
    func seeds() throws -> [[UInt8]] {
        let entry = { (index: LogIndex) in Entry(term: 2, index: index, kind: .normal, data: [1, 2, 3]) }
        let snapshot = Snapshot(index: 4, term: 2, confState: ConfState(voters: [1, 2], learners: [3]), data: [4])
        let appends = [4, 6].map { index in
            Message(
                kind: .append, to: 1, from: 2, term: 2, logTerm: 2, index: index, entries: [entry(index + 1), entry(index + 2)],
                commit: 4)
        }
        let others = [
            Message(kind: .heartbeat, to: 1, from: 2, term: 2, commit: 4, context: [5]),
            Message(kind: .appendResponse, to: 1, from: 2, term: 2, index: 4, reject: true, rejectHint: 3),
            Message(kind: .snapshot, to: 1, from: 2, term: 2, snapshot: snapshot),
        ]
        return StreamKind.allCases.map { kind in
            var encoder = StreamEncoder(kind)
            var stream = ByteWriter()
            stream.append(UInt8(32 + kind.rawValue))
            encoder.encodeLinkHeartbeat(to: &stream)
            for message in kind == .append ? appends : appends + others { encoder.encode(message, to: &stream) }
            return stream.array()
        }
    }

    func run(_ input: [UInt8]) throws {
        guard let selector = input.first else { return }
        let kind: StreamKind = selector & 1 == 0 ? .message : .append
        let stream = Array(input.dropFirst())
        let chunked = try? Self.decode(stream.chunks(of: Int(selector >> 1) + 1), kind)
        let whole = Result { try Self.decode([stream], kind) }
        verify(chunked == (try? whole.get()), "the result does not depend on the size of the reads")
        guard try !whole.get().isEmpty else { throw RejectedInputError(reason: "no complete message") }
    }

    private static func decode(_ reads: [[UInt8]], _ kind: StreamKind) throws -> [Message] {
        var decoder = StreamDecoder(kind, local: 1, remote: 2, limit: 2048)
        var messages: [Message] = []
        var pending: [UInt8] = []
        for read in reads {
            pending += read
            pending.removeFirst(try pending.withUnsafeBytes { try decoder.decode($0, into: &messages) })
        }
        return messages
    }
}
