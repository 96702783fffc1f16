import Bytes

/// How far this host's clock is from a member's. Times are in seconds since 1970.
public struct ClockDifference: Equatable, Sendable, CustomStringConvertible {
    /// Positive if this host is ahead.
    private let seconds: Int64

    /// The member read its clock between `sent` and `received`, so a slow response is no difference.
    public init(memberTime: Int64, sent: Int64, received: Int64) {
        let time: Int64 = min(max(memberTime, 0), 1 << 40)
        seconds = time < sent ? sent - time : min(0, received - time)
    }

    public var isNotable: Bool { abs(seconds) > 5 }
    /// Certificates are backdated by an hour at most. Beyond half of that, hosts may soon reject each other's new ones.
    public var breaksCertificates: Bool { abs(seconds) > 1_800 }

    public var description: String {
        "this host's clock is \(GoText.duration(.seconds(min(abs(seconds), 1 << 32)))) \(seconds > 0 ? "ahead of" : "behind") the member's"
    }
}
