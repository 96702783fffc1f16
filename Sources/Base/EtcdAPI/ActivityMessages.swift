import Bytes

/// Asks one member what its clients do. etcd has no such call.
public struct ActivityRequest: Message {
    public static let longestSample: Duration = .seconds(60)
    public static let largestLimit: UInt64 = 10_000

    /// How long to measure clients and prefixes. With 0 the response has only the slow requests.
    public var sampleMilliseconds: UInt64 = 0
    /// The most clients, and the most prefixes, in the response.
    public var limit: UInt64 = 0
    /// Connections that have asked with the same tag are left out, so that a tool does not report itself.
    public var tag: UInt64 = 0
    /// Adds the proxies that need attention to a sample.
    public var listsProxies: Bool = false

    public init(sampleMilliseconds: UInt64, limit: UInt64, tag: UInt64) {
        (self.sampleMilliseconds, self.limit, self.tag) = (sampleMilliseconds, limit, tag)
    }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        while let field = try reader.nextTag() {
            switch field.field {
            case 1: sampleMilliseconds = try reader.uint64(field)
            case 2: limit = try reader.uint64(field)
            case 3: tag = try reader.uint64(field)
            case 4: listsProxies = try reader.bool(field)
            default: try reader.skip(field)
            }
        }
    }

    public func encode(into writer: inout ByteWriter) {
        writer.field(1, sampleMilliseconds)
        writer.field(2, limit)
        writer.field(3, tag)
        writer.field(4, listsProxies)
    }
}

public struct ActivityResponse: Message {
    /// A JSON object, whose rows the tools and the console pass on.
    public var report: [UInt8] = []

    public init(report: [UInt8]) { self.report = report }

    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        while let field = try reader.nextTag() {
            if field.field == 1 { report = try reader.bytes(field) } else { try reader.skip(field) }
        }
    }

    public func encode(into writer: inout ByteWriter) { writer.field(1, report) }
}
