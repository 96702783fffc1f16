import Bytes

/// Parses and formats times as seconds of the Unix epoch.
public enum TimeText {
    /// Up to the year 9999: what is computed with them stays a time.
    public static let range: ClosedRange<Int64> = 0...253_402_300_799

    private static let units: [(names: [Substring], seconds: Int64)] = [
        (["s", "sec", "secs", "second", "seconds"], 1), (["m", "min", "mins", "minute", "minutes"], 60),
        (["h", "hour", "hours"], 3_600), (["d", "day", "days"], 86_400), (["w", "week", "weeks"], 604_800),
    ]

    public static func text(_ time: Int64) -> String { CalendarTime(seconds: time).rfc3339 }

    /// An absolute time, or one relative to `now` such as `15m ago`, `1h30m ago` or `2 days ago`.
    public static func parse(_ text: String, now: Int64) -> Int64? {
        var rest = Substring(text.lowercased().filter { !$0.isWhitespace })
        guard rest.hasSuffix("ago") else { return parse(text) }
        rest.removeLast(3)
        var time = now
        repeat {
            let digits = rest.prefix(while: \.isNumber)
            let name = rest.dropFirst(digits.count).prefix(while: \.isLetter)
            guard let count = UInt32(digits), let unit = units.first(where: { $0.names.contains(name) }) else { return nil }
            time -= Int64(count) * unit.seconds
            guard range.contains(time) else { return nil }
            rest = rest.dropFirst(digits.count + name.count)
        } while !rest.isEmpty
        return time
    }

    /// RFC 3339, where seconds and the offset's colon may be omitted. A fraction of a second is dropped.
    public static func parse(_ text: String) -> Int64? {
        let parts = text.uppercased().split(maxSplits: 1) { $0 == "T" || $0 == " " }
        guard parts.count == 2, let midnight = midnight(parts[0]), let zone = parts[1].firstIndex(where: { "Z+-".contains($0) }),
            let seconds = secondsOfDay(parts[1][..<zone]), let offset = offset(parts[1][zone...])
        else { return nil }
        let time = midnight + seconds - offset
        return range.contains(time) ? time : nil
    }

    /// -1 stands for a part that is not a number.
    private static func numbers(_ text: Substring, separator: Character) -> [Int] {
        text.split(separator: separator, omittingEmptySubsequences: false).map { $0.allSatisfy(\.isNumber) ? Int($0) ?? -1 : -1 }
    }

    private static func midnight(_ text: Substring) -> Int64? {
        let date = numbers(text, separator: "-")
        return date.count == 3 && date[0] >= 1970 ? CalendarTime.seconds(year: date[0], month: date[1], day: date[2]) : nil
    }

    private static func secondsOfDay(_ text: Substring) -> Int64? {
        let whole = text.prefix { $0 != "." && $0 != "," }
        let (clock, fraction) = (numbers(whole, separator: ":"), text[whole.endIndex...])
        guard (2...3).contains(clock.count), (0...23).contains(clock[0]), (0...59).contains(clock[1]),
            fraction.isEmpty || clock.count == 3 && fraction.count > 1 && fraction.dropFirst().allSatisfy(\.isNumber)
        else { return nil }
        let second = clock.count == 3 ? clock[2] : 0
        guard (0...60).contains(second) else { return nil }
        // Unix time repeats the second before a leap second.
        return Int64(clock[0] * 3_600 + clock[1] * 60 + min(second, 59))
    }

    /// Seconds east of UTC: `Z`, `+01:00`, `+0100` or `+01`.
    private static func offset(_ text: Substring) -> Int64? {
        if text.hasPrefix("Z") { return text == "Z" ? 0 : nil }
        var digits = Array(text.dropFirst())
        if digits.count == 5, digits[2] == ":" { digits.remove(at: 2) }
        if digits.count == 2 { digits += "00" }
        guard digits.count == 4, digits.allSatisfy(\.isNumber), let number = Int64(String(digits)), number / 100 < 24,
            number % 100 < 60
        else { return nil }
        let seconds = number / 100 * 3_600 + number % 100 * 60
        return text.hasPrefix("-") ? -seconds : seconds
    }
}
