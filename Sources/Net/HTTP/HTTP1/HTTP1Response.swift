import Bytes
import Glibc
import NIOCore
import NIOHTTP1

/// The response to an HTTP/1 request as the client is to get it, collected until it is handed on.
struct HTTP1Response {
    /// The client expects one, by its request's method.
    var hasBody = true
    /// The client speaks HTTP/1.0.
    var isOld = false
    var keepsAlive = true
    /// The body goes out in chunks.
    private var isChunked = false
    private var output: ByteBuffer?
    private(set) var bytesSentEarly: Int = 0

    init(hasBody: Bool = true, isOld: Bool = false, keepsAlive: Bool = true) {
        self.hasBody = hasBody
        self.isOld = isOld
        self.keepsAlive = keepsAlive
    }

    /// The bytes with which every response begins. They are then left out of the head.
    mutating func beginEarly() -> ByteBuffer {
        let start = ByteBuffer(staticString: "HTTP/")
        bytesSentEarly = start.readableBytes
        return start
    }

    /// - Parameter bodyLength: nil if the body ends with the response, by chunks or by the end of the connection.
    mutating func begin(status: Int, fields: [HTTPField], bodyLength: Int?, date: String, _ allocator: ByteBufferAllocator) {
        // HTTP/1.0 knows no chunks: the end of the connection ends the body.
        if bodyLength == nil, isOld { keepsAlive = false }
        var buffer = allocator.buffer(capacity: 512 + (hasBody ? bodyLength ?? 0 : 0))
        writeHead(status: status, fields: fields, bodyLength: bodyLength, date: date, into: &buffer)
        buffer.moveReaderIndex(forwardBy: bytesSentEarly)
        output = buffer
    }

    mutating func append(_ bytes: UnsafeRawBufferPointer, _ allocator: ByteBufferAllocator) {
        var buffer = output.take() ?? allocator.buffer(capacity: bytes.count + 32)
        if isChunked { buffer.writeString(String(bytes.count, radix: 16) + "\r\n") }
        buffer.writeBytes(bytes)
        if isChunked { buffer.writeStaticString("\r\n") }
        output = buffer
    }

    /// What is left of it, with its end.
    mutating func end() -> ByteBuffer {
        var buffer = output.take() ?? ByteBuffer()
        if isChunked { buffer.writeStaticString("0\r\n\r\n") }
        return buffer
    }

    /// What has been collected so far.
    mutating func take() -> ByteBuffer? { output.take() }

    private mutating func writeHead(
        status: Int, fields: [HTTPField], bodyLength: Int?, date: String, into buffer: inout ByteBuffer
    ) {
        buffer.writeStaticString(isOld ? "HTTP/1.0 " : "HTTP/1.1 ")
        buffer.writeString(String(status))
        buffer.writeStaticString(" ")
        buffer.writeString(HTTPResponseStatus(statusCode: status).reasonPhrase)
        buffer.writeStaticString("\r\n")
        // RFC 9110, section 8.6, and RFC 9112, section 6.1.
        let isWithoutLength = status == 204 || status / 100 == 1
        var (isDated, isMeasured) = (false, status == 304)
        for field in fields {
            switch field.name {
            case "transfer-encoding", "connection": continue
            case "date": isDated = true
            case "content-length":
                if isWithoutLength { continue }
                isMeasured = true
            default: break
            }
            Self.write(field.name, field.value, into: &buffer)
        }
        if !isDated { Self.write("date", date, into: &buffer) }
        isChunked = false
        if !isWithoutLength, !isMeasured {
            if let bodyLength {
                Self.write("content-length", String(bodyLength), into: &buffer)
            } else if hasBody, !isOld {
                isChunked = true
                buffer.writeStaticString("transfer-encoding: chunked\r\n")
            }
        }
        buffer.writeStaticString(keepsAlive ? "connection: keep-alive\r\n\r\n" : "connection: close\r\n\r\n")
    }

    /// Values may hold what a client sent: no line ends in them, so that nothing but fields follows.
    private static func write(_ name: String, _ value: String, into buffer: inout ByteBuffer) {
        buffer.writeString(name)
        buffer.writeStaticString(": ")
        if value.utf8.contains(where: { $0 < 0x20 }) {
            buffer.writeBytes(value.utf8.map { max($0, 0x20) })
        } else {
            buffer.writeString(value)
        }
        buffer.writeStaticString("\r\n")
    }
}

/// The time as HTTP writes it (RFC 9110, section 5.6.7), made anew once a second.
struct HTTPDate {
    private var second = time_t.min
    private var text = ""

    /// - Parameter now: Seconds since 1970.
    mutating func text(at now: time_t) -> String {
        guard now != second else { return text }
        text = CalendarTime(seconds: Int64(now)).formatted("%a, %d %b %Y %T GMT")
        second = now
        return text
    }
}
