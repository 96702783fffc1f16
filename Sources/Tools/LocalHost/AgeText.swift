import LinuxHost

/// Ages for people, rounded down.
public enum AgeText {
    public static func text(seconds: Int64) -> String {
        seconds < 120 ? "\(seconds) s" : seconds < 7_200 ? "\(seconds / 60) min" : "\(seconds / 3_600) h"
    }

    /// - Parameter time: in seconds of the Unix epoch.
    public static func since(_ time: Int64) -> String {
        let seconds: Int64 = max(0, SystemClock.wallSeconds() - max(0, time))
        return seconds < 3 * 86_400 ? text(seconds: seconds) : "\(seconds / 86_400) days"
    }
}
