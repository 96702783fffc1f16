import Bytes
import Glibc

/// A moment of the wall clock.
public struct WallTime: Sendable, Equatable {
    /// Since 1970, UTC.
    public let seconds: Int64
    public let nanoseconds: Int32

    public init(seconds: Int64, nanoseconds: Int32) {
        self.seconds = seconds
        self.nanoseconds = nanoseconds
    }

    public static func now() -> WallTime {
        var time = timespec()
        clock_gettime(CLOCK_REALTIME, &time)
        return WallTime(seconds: Int64(time.tv_sec), nanoseconds: Int32(time.tv_nsec))
    }

    /// So much earlier.
    public func before(_ span: Duration) -> WallTime {
        let (seconds, attoseconds) = span.components
        let rest = nanoseconds - Int32(truncatingIfNeeded: attoseconds / 1_000_000_000)
        return WallTime(
            seconds: self.seconds &- seconds - (rest < 0 ? 1 : 0), nanoseconds: rest < 0 ? rest + 1_000_000_000 : rest)
    }

    /// `2026-11-21T04:20:33.123456Z` (RFC 3339).
    public var text: String {
        var line = LogLine()
        line.append(self)
        return String(decoding: line.bytes, as: UTF8.self)
    }
}

/// Builds one line in the form of zap's encoders with etcd's configuration (`client/pkg/logutil/zap.go`). Times are always UTC;
/// etcd uses the process's time zone, which in its containers and units is UTC too.
struct LogLine {
    /// Where in the source a line comes from.
    struct Caller {
        /// `Room/File.swift`
        let file: StaticString
        let line: UInt
    }

    private(set) var bytes: [UInt8] = []

    init() { bytes.reserveCapacity(240) }

    /// `{"level":"info","ts":"2026-11-21T04:20:33.123456Z","caller":"Room/File.swift:12","msg":"...","key":value}`
    static func json(
        _ level: LogLevel, _ time: WallTime, _ caller: Caller, _ message: String, _ fields: KeyValuePairs<String, LogValue>
    ) -> [UInt8] {
        var line = LogLine()
        line.append("{\"level\":\"")
        line.append(level.name)
        line.append("\",\"ts\":\"")
        line.append(time)
        line.append("\",\"caller\":\"")
        line.append(caller)
        line.append("\",\"msg\":")
        line.append(quoted: message)
        for (key, value) in fields {
            line.append(",")
            line.append(quoted: key)
            line.append(":")
            line.append(value)
        }
        line.append("}\n")
        return line.bytes
    }

    /// `2026-11-21T04:20:33.123456Z<TAB>info<TAB>Room/File.swift:12<TAB>message<TAB>{"key": value}`
    static func console(
        _ level: LogLevel, _ time: WallTime, _ caller: Caller, _ message: String, _ fields: KeyValuePairs<String, LogValue>
    ) -> [UInt8] {
        var line = LogLine()
        line.append(time)
        line.append("\t")
        line.append(level.name)
        line.append("\t")
        line.append(caller)
        line.append("\t")
        line.append(message.onOneLine)
        for (index, (key, value)) in fields.enumerated() {
            line.append(index == 0 ? "\t{" : ", ")
            line.append(quoted: key)
            line.append(": ")
            line.append(value, spaced: true)
        }
        line.append(fields.isEmpty ? "\n" : "}\n")
        return line.bytes
    }

    /// A value without quotes around texts.
    static func plain(_ value: LogValue) -> String {
        switch value {
        case .string(let text): return text
        case .strings(let texts): return texts.joined(separator: ",")
        case .duration(let duration): return GoText.duration(duration)
        case .signed, .uint, .double, .bool:
            var line = LogLine()
            line.append(value)
            return String(decoding: line.bytes, as: UTF8.self)
        }
    }

    private mutating func append(_ text: String) { bytes.append(contentsOf: text.utf8) }

    /// The name of a source file needs no escapes in JSON.
    private mutating func append(_ caller: Caller) {
        caller.file.withUTF8Buffer { bytes.append(contentsOf: $0) }
        bytes.append(UInt8(ascii: ":"))
        append(UInt64(caller.line))
    }

    private mutating func append(_ value: UInt64) {
        var divisor: UInt64 = 1
        while value / divisor >= 10 { divisor *= 10 }
        while divisor > 0 {
            bytes.append(UInt8(ascii: "0") + UInt8(truncatingIfNeeded: value / divisor % 10))
            divisor /= 10
        }
    }

    private mutating func append(_ value: Int64) {
        if value < 0 { bytes.append(UInt8(ascii: "-")) }
        append(value.magnitude)
    }

    fileprivate mutating func append(_ time: WallTime) {
        append(CalendarTime(seconds: time.seconds).formatted("%FT%T."))
        append(digits: Int64(time.nanoseconds / 1_000), width: 6)
        append("Z")
    }

    private mutating func append(digits value: Int64, width: Int) {
        var divisor: Int64 = 1
        for _ in 1..<width { divisor *= 10 }
        while divisor > 0 {
            bytes.append(UInt8(ascii: "0") + UInt8(value / divisor % 10))
            divisor /= 10
        }
    }

    private mutating func append(_ value: LogValue, spaced: Bool = false) {
        switch value {
        case .string(let text): append(quoted: text)
        case .signed(let number): append(number)
        case .uint(let number): append(number)
        case .double(let number): append(number.isFinite ? MetricsText.number(number) : "\"\(MetricsText.number(number))\"")
        case .bool(let truth): append(truth ? "true" : "false")
        case .duration(let duration): append(quoted: GoText.duration(duration))
        case .strings(let texts):
            append("[")
            for (index, text) in texts.enumerated() {
                if index > 0 { append(spaced ? ", " : ",") }
                append(quoted: text)
            }
            append("]")
        }
    }

    /// A JSON string that a terminal may show as it is.
    private mutating func append(quoted text: String) {
        bytes.append(UInt8(ascii: "\""))
        if text.utf8.allSatisfy({ !String.mayNeedEscape($0) && $0 != UInt8(ascii: "\"") && $0 != UInt8(ascii: "\\") }) {
            bytes.append(contentsOf: text.utf8)
        } else {
            append(escaped: text)
        }
        bytes.append(UInt8(ascii: "\""))
    }

    private mutating func append(escaped text: String) {
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\"": append("\\\"")
            case "\\": append("\\\\")
            case "\n": append("\\n")
            case "\r": append("\\r")
            case "\t": append("\\t")
            case _ where scalar.needsEscape: append(scalar.escape)
            default: bytes.append(contentsOf: UTF8.encode(scalar) ?? UTF8.encodedReplacementCharacter)
            }
        }
    }
}
