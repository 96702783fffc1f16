import Bytes
import EtcdAPI

/// One streamed range through the proxy, which goes on at another member where the last one left off.
///
/// The parts of the answer do not say which revision they show. So the proxy asks for the newest one first, and has every member read at that;
/// the client is told the same as by a single member.
public struct RangeStreamRelay {
    public enum Problem: Error, Equatable {
        /// A message that is not what a member sends on such a stream.
        case malformed
        case otherCluster
    }

    private let request: RangeRequest
    /// That all members read at; 0 until it is known.
    private var revision: Int64
    /// Keys the client has been given, and the last of them.
    private var delivered: Int64 = 0
    private var lastKey: [UInt8]?
    /// Of them those that earlier members sent.
    private var deliveredBefore: Int64 = 0
    /// Of the cluster in which the range began.
    private var clusterID: UInt64?

    /// nil for a request that only a member can answer for: it passes as it is.
    /// - Parameter clusterID: of the cluster that the proxy serves.
    public init?(framed message: UnsafeRawBufferPointer, clusterID: UInt64? = nil) {
        guard message.count > MessageSplitter.prefixSize, message[0] == 0,
            let request = try? RangeRequest(decoding: UnsafeRawBufferPointer(rebasing: message[MessageSplitter.prefixSize...])),
            !request.key.isEmpty, !request.rangeEnd.isEmpty, !request.countOnly, request.limit >= 0, request.revision >= 0,
            // Another member might not have come so far.
            !request.serializable
        else { return nil }
        self.request = request
        self.clusterID = clusterID
        revision = request.revision
    }

    /// The newest revision has to be asked for before anything else.
    public var needsRevision: Bool { revision == 0 }

    /// A range of one key of those the client asks for, so that who may read them may ask this.
    public func appendQuestion(to writer: inout ByteWriter) {
        RangeStreamRelay.append(
            RangeRequest(key: request.key, keysOnly: true, countOnly: true), to: &writer)
    }

    /// The answer to that, whole.
    public mutating func tookRevision(framed message: UnsafeRawBufferPointer) throws(Problem) {
        guard message.count > MessageSplitter.prefixSize, message[0] == 0,
            let answer = try? RangeResponse(decoding: UnsafeRawBufferPointer(rebasing: message[MessageSplitter.prefixSize...])),
            let header = answer.header, header.revision > 0
        else { throw .malformed }
        (revision, clusterID) = (header.revision, header.clusterId)
    }

    /// What a member has to be asked for: everything that the client does not have.
    public mutating func appendRequest(to writer: inout ByteWriter) {
        deliveredBefore = delivered
        var request = request
        request.revision = revision
        if let lastKey { request.key = lastKey + [0] }
        if request.limit > 0 {
            // All that may be sent has been, but not how much more there is.
            if delivered == request.limit { request.countOnly = true }
            request.limit -= delivered
        }
        RangeStreamRelay.append(request, to: &writer)
    }

    private static func append(_ request: RangeRequest, to writer: inout ByteWriter) {
        let encoded = request.encoded()
        appendMessagePrefix(encoded.count, to: &writer)
        writer.append(encoded)
    }

    /// One framed message of the member's.
    public mutating func fromMember(
        _ message: UnsafeRawBufferPointer, toClient: inout ByteWriter
    ) throws(Problem) {
        guard let part = try? Part(message.withoutPrefix) else { throw .malformed }
        delivered += part.keyCount
        if let key = part.lastKey { lastKey = key }
        guard let header = part.header else { return toClient.append(message) }
        // Only the last part names its cluster. Clients discard a range that ends with an error.
        let dependsOnEarlierMember = deliveredBefore > 0 || request.revision == 0
        if dependsOnEarlierMember, clusterID ?? header.clusterId != header.clusterId { throw .otherCluster }
        finish(part, header, toClient: &toClient)
    }

    /// The last part tells of the whole answer, whoever gave the others.
    private func finish(_ part: Part, _ header: ResponseHeader, toClient: inout ByteWriter) {
        var header = header
        // Clients watch from the revision after this one.
        if request.revision == 0 { header.revision = revision }
        let wasCounted = request.limit > 0 && deliveredBefore == request.limit
        var response = ByteWriter(capacity: part.keyValues.count + 64)
        response.message(1) { response in
            response.message(1) { header.encode(into: &$0) }
            response.append(part.keyValues)
            response.field(3, part.more || wasCounted && part.count > 0)
            response.field(4, part.count + deliveredBefore)
        }
        appendMessagePrefix(response.count, to: &toClient)
        response.withBytes { toClient.append($0) }
    }
}

/// A `RangeStreamResponse`, with its keys and values as they came.
private struct Part {
    private(set) var header: ResponseHeader?
    private(set) var keyValues: [UInt8] = []
    private(set) var keyCount: Int64 = 0
    private(set) var lastKey: [UInt8]?
    private(set) var more = false
    private(set) var count: Int64 = 0

    init(_ message: UnsafeRawBufferPointer) throws(DecodeError) {
        var reader = ByteReader(message)
        while let tag = try reader.nextTag() {
            if tag.field == 1 { try take(try reader.borrowedBytes(tag)) } else { try reader.skip(tag) }
        }
    }

    private mutating func take(_ response: UnsafeRawBufferPointer) throws(DecodeError) {
        var reader = ByteReader(response)
        var last: UnsafeRawBufferPointer?
        var kept = ByteWriter(capacity: 0)
        var keptCount: Int64 = 0
        while let tag = try reader.nextTag() {
            switch tag.field {
            case 1: header = try ResponseHeader(decoding: try reader.borrowedBytes(tag))
            case 2:
                let keyValue = try reader.borrowedBytes(tag)
                keyCount += 1
                last = keyValue
                guard header != nil else { break }
                kept.message(2) { $0.append(keyValue) }
                keptCount += 1
            case 3: more = try reader.bool(tag)
            case 4: count = try reader.int64(tag)
            default: try reader.skip(tag)
            }
        }
        // Only a part with a header is written anew, and whoever encodes messages begins with it.
        guard header == nil || keptCount == keyCount else { throw .invalid("header after keys") }
        keyValues = kept.array()
        if let last { lastKey = try Part.key(of: last) }
    }

    private static func key(of keyValue: UnsafeRawBufferPointer) throws(DecodeError) -> [UInt8] {
        var reader = ByteReader(keyValue)
        while let tag = try reader.nextTag() {
            if tag.field == 1 { return Array(try reader.borrowedBytes(tag)) }
            try reader.skip(tag)
        }
        return []
    }
}
