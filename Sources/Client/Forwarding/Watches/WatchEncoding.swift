import Bytes
import EtcdAPI

extension ByteWriter {
    /// Appends a framed request.
    mutating func append(_ request: WatchRequest.RequestUnion) {
        framed { WatchRequest(requestUnion: request).encode(into: &$0) }
    }

    /// The member chooses the ID. It never chooses one twice, which matters because etcd delivers a cancelled watch's queued events to the next
    /// watch with that ID.
    mutating func append(creationOf request: WatchCreateRequest, from revision: Int64) {
        var request = request
        (request.watchId, request.startRevision) = (0, revision)
        append(.createRequest(request))
    }

    mutating func append(cancellationOf id: Int64) { append(.cancelRequest(WatchCancelRequest(watchId: id))) }

    /// Appends a framed response under the given watch ID, and without its events before `first`.
    mutating func append(_ message: UnsafeRawBufferPointer, _ summary: WatchResponseSummary, as id: Int64, from first: Int64 = 0)
    {
        let skipsEvents = summary.revisions?.first ?? first < first
        guard skipsEvents || id != summary.watchID else { return append(message) }
        framed { output in
            var reader = ByteReader(message.withoutPrefix)
            output.appendHeader(from: &reader, id: id)
            while let field = try? reader.nextField() {
                let isOld =
                    skipsEvents && field.tag.field == 11
                    && (try? WatchResponseSummary.revision(ofEvent: field.bytes())) ?? first < first
                if !isOld, field.tag.field != 2 { output.append(field) }
            }
        }
    }

    /// Appends the beginning of a framed response under the given watch ID, with the length that the whole response then has.
    mutating func append(beginningOfWatchResponse beginning: UnsafeRawBufferPointer, as id: Int64) {
        var reader = ByteReader(beginning.withoutPrefix)
        var start = ByteWriter(capacity: 64)
        start.appendHeader(from: &reader, id: id)
        let replaced = beginning.count - MessageSplitter.prefixSize - reader.remaining
        appendMessagePrefix(min(beginning.announcedLength - replaced + start.count, Int(UInt32.max)), to: &self)
        start.withBytes { append($0) }
        append(reader.rest)
    }

    /// Copies the header and replaces the watch ID. Members encode these two fields first.
    private mutating func appendHeader(from reader: inout ByteReader, id: Int64) {
        var ahead = reader
        while let field = try? ahead.nextField(), field.tag.field <= 2 {
            if field.tag.field == 1 { append(field) }
            reader = ahead
        }
        field(2, id)
    }
}

extension UnsafeRawBufferPointer {
    /// The length in the prefix of a framed message.
    var announcedLength: Int { prefix(MessageSplitter.prefixSize).dropFirst().reduce(0) { $0 << 8 | Int($1) } }
}
