/// The trace that a call belongs to (W3C Trace Context).
public struct TraceContext: Equatable, Sendable {
    public let traceID: UInt128
    /// The caller's span; 0 for a trace that begins here.
    public let parentID: UInt64
    /// The caller's `tracestate`.
    public private(set) var state: String = ""

    /// nil unless the call is to be traced. As in etcd, a caller's decision counts, and otherwise the rate does.
    /// - Parameter rate: per million.
    public init?(traceparent: String?, tracestate: @autoclosure () -> String? = nil, rate: UInt64, random: () -> UInt64) {
        if let (trace, parent, flags) = traceparent.flatMap(Self.parse) {
            guard flags & 1 == 1 else { return nil }
            (traceID, parentID) = (trace, parent)
            // The specification allows 32 entries of 513 characters.
            if let text = tracestate(), text.utf8.count < 32 * 514 { state = text }
        } else {
            guard rate > 0, random() % 1_000_000 < rate else { return nil }
            (traceID, parentID) = (UInt128(random()) << 64 | UInt128(random() | 1), 0)
        }
    }

    private static func parse(_ header: String) -> (trace: UInt128, parent: UInt64, flags: UInt8)? {
        let parts: [Substring] = header.split(separator: "-", maxSplits: 4, omittingEmptySubsequences: false)
        // Later versions may append fields.
        guard parts.prefix(4).map(\.utf8.count) == [2, 32, 16, 2], parts[0] != "ff", parts[0] != "00" || parts.count == 4,
            parts.prefix(4).joined().allSatisfy({ $0.isHexDigit && !$0.isUppercase }), let trace = UInt128(parts[1], radix: 16),
            let parent = UInt64(parts[2], radix: 16), let flags = UInt8(parts[3], radix: 16), trace != 0, parent != 0
        else { return nil }
        return (trace, parent, flags)
    }
}
