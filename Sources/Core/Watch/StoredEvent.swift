import Bytes
import MVCC

/// A change of history, read in place. It is encoded as an `events` field of a `WatchResponse`, tag and length included.
struct StoredEvent {
    let revision: Revision
    let isDeletion: Bool
    private let row: StoredKeyValue

    init(_ revision: Revision, isDeletion: Bool, _ stored: UnsafeRawBufferPointer) throws(StoreError) {
        guard let row = try? StoredKeyValue(stored) else {
            throw .corrupt("the key-value at revision \(revision.main).\(revision.sub) cannot be decoded")
        }
        self.revision = revision
        self.isDeletion = isDeletion
        self.row = row
    }

    var key: UnsafeRawBufferPointer { row.key }

    /// The key-value that the change replaced; nil if there was none, or it has been compacted.
    func previous(_ reader: inout Reader) throws(StoreError) -> UnsafeRawBufferPointer? {
        guard let revision = previousRevision(reader) else { return nil }
        return try reader.value(at: revision)
    }

    func previousRevision(_ reader: borrowing Reader) -> Revision? {
        let isCreation = !isDeletion && row.createRevision == row.modRevision
        guard !isCreation, revision.main > reader.compactRevision else { return nil }
        return reader.index.get(key, at: revision.main - 1)?.revision
    }

    func length(previous: UnsafeRawBufferPointer?) -> Int { Self.fieldLength(bodyLength(previous)) }

    func encode(previous: UnsafeRawBufferPointer?, into output: inout ByteWriter) {
        output.tag(11, .lengthDelimited)
        output.varint(UInt64(bodyLength(previous)))
        if isDeletion {
            // A tombstone stores the key only; the event carries the revision of the deletion.
            output.field(1, Int64(1))
            output.tag(2, .lengthDelimited)
            output.varint(UInt64(deletedLength))
            output.field(1, key)
            output.field(3, revision.main)
        } else {
            output.required(2, row.encoded)
        }
        if let previous { output.required(3, previous) }
    }

    private var deletedLength: Int {
        (key.isEmpty ? 0 : Self.fieldLength(key.count)) + 1 + varintLength(UInt64(bitPattern: revision.main))
    }

    private func bodyLength(_ previous: UnsafeRawBufferPointer?) -> Int {
        let own = isDeletion ? 2 + Self.fieldLength(deletedLength) : Self.fieldLength(row.encoded.count)
        return own + (previous.map { Self.fieldLength($0.count) } ?? 0)
    }

    private static func fieldLength(_ count: Int) -> Int { 1 + varintLength(UInt64(count)) + count }
}
