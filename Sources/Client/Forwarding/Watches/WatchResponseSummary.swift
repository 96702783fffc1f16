import Bytes
import EtcdAPI

/// What a relay needs to know of an `etcdserverpb.WatchResponse`, read without decoding its events.
struct WatchResponseSummary {
    /// The ID of responses that concern no single watcher.
    static let streamID: Int64 = -1

    var header = ResponseHeader()
    var watchID: Int64 = 0
    var created = false
    var canceled = false
    var compactRevision: Int64 = 0
    var cancelReason = ""
    /// More pieces of the same response follow.
    var fragment = false
    /// Modification revisions of the first and the last event; nil without events.
    var revisions: (first: Int64, last: Int64)?

    /// The response to a progress request, which concerns all watches of the stream.
    var isStreamProgress: Bool { watchID == Self.streamID && !created && !canceled && revisions == nil }

    /// Some releases put gRPC's code before the error's text.
    func isRefused(with error: EtcdError) -> Bool { cancelReason.hasSuffix(error.message) }

    init(_ message: UnsafeRawBufferPointer) throws(DecodeError) {
        var reader = ByteReader(message)
        var first: UnsafeRawBufferPointer?
        var last: UnsafeRawBufferPointer?
        while let tag = try reader.nextTag() {
            guard tag.field == 11 else {
                try read(tag, &reader)
                continue
            }
            last = try reader.borrowedBytes(tag)
            if first == nil { first = last }
        }
        if let first, let last { revisions = (try Self.revision(ofEvent: first), try Self.revision(ofEvent: last)) }
    }

    /// From the beginning of a response that is not complete. `revisions` has the first event's twice, if `bytes` reach it.
    init(beginning bytes: UnsafeRawBufferPointer) {
        var reader = ByteReader(bytes)
        while let tag = try? reader.nextTag(), tag.field != 11, (try? read(tag, &reader)) != nil {}
        revisions = Self.firstRevision(inBeginning: bytes).map { ($0, $0) }
    }

    private mutating func read(_ tag: FieldTag, _ reader: inout ByteReader) throws(DecodeError) {
        switch tag.field {
        case 1: header = try ResponseHeader(decoding: try reader.borrowedBytes(tag))
        case 2: watchID = try reader.int64(tag)
        case 3: created = try reader.bool(tag)
        case 4: canceled = try reader.bool(tag)
        case 5: compactRevision = try reader.int64(tag)
        case 6: cancelReason = String(decoding: try reader.borrowedBytes(tag), as: UTF8.self)
        case 7: fragment = try reader.bool(tag)
        default: try reader.skip(tag)
        }
    }

    private static func firstRevision(inBeginning bytes: UnsafeRawBufferPointer) -> Int64? {
        var reader = ByteReader(bytes)
        // Into the event, into its key-value, and on to the revision.
        var path = [11, 2, 3][...]
        while let tag = try? reader.nextTag(), let wanted = path.first {
            guard tag.field == wanted else {
                guard (try? reader.skip(tag)) != nil else { return nil }
                continue
            }
            path = path.dropFirst()
            if path.isEmpty { return try? reader.int64(tag) }
            guard (try? reader.varint()) != nil else { return nil }
        }
        return nil
    }

    /// An event's key-value (2) has the modification revision as its field 3; deletions carry it too.
    static func revision(ofEvent event: UnsafeRawBufferPointer) throws(DecodeError) -> Int64 {
        var reader = ByteReader(event)
        while let tag = try reader.nextTag() {
            if tag.field == 2 { return try number(3, in: try reader.borrowedBytes(tag)) }
            try reader.skip(tag)
        }
        return 0
    }

    private static func number(_ field: Int, in message: UnsafeRawBufferPointer) throws(DecodeError) -> Int64 {
        var reader = ByteReader(message)
        while let tag = try reader.nextTag() {
            if tag.field == field { return try reader.int64(tag) }
            try reader.skip(tag)
        }
        return 0
    }
}
