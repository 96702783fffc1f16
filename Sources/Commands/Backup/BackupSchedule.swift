/// When full backups are made: five fields as cron has them, in UTC.
struct BackupSchedule: Equatable {
    struct Problem: Error, CustomStringConvertible { let description: String }

    private let minutes: Set<Int>
    private let hours: Set<Int>
    private let days: Set<Int>
    private let months: Set<Int>
    private let weekdays: Set<Int>
    /// With both days given, either counts, as with cron.
    private let isAnyDay: Bool
    private let isAnyWeekday: Bool

    init(_ text: String) throws(Problem) {
        let fields = text.split(separator: " ").map(String.init)
        guard fields.count == 5 else { throw Problem(description: "\(text): minute, hour, day, month and weekday are wanted") }
        minutes = try Self.field(fields[0], 0...59)
        hours = try Self.field(fields[1], 0...23)
        days = try Self.field(fields[2], 1...31)
        months = try Self.field(fields[3], 1...12)
        weekdays = Set(try Self.field(fields[4], 0...7).map { $0 % 7 })
        isAnyDay = fields[2] == "*"
        isAnyWeekday = fields[4] == "*"
        guard next(after: 0) != nil else { throw Problem(description: "\(text): there is no such day") }
    }

    /// `*`, `3`, `1-5`, `*/6`, `10-20/5`, and lists of them.
    private static func field(_ text: String, _ range: ClosedRange<Int>) throws(Problem) -> Set<Int> {
        var found: Set<Int> = []
        for part in text.split(separator: ",", omittingEmptySubsequences: false) {
            let pieces = part.split(separator: "/", omittingEmptySubsequences: false)
            let ends = pieces[0].split(separator: "-", omittingEmptySubsequences: false).map { Int($0) }
            let span: ClosedRange<Int>? =
                pieces[0] == "*"
                ? range : ends.count == 1 ? ends[0].map { $0...(pieces.count > 1 ? max($0, range.upperBound) : $0) } : nil
            var whole = span
            if ends.count == 2, let first = ends[0], let last = ends[1], first <= last { whole = first...last }
            guard let whole, range.contains(whole.lowerBound), range.contains(whole.upperBound), pieces.count <= 2,
                let step = pieces.count == 2 ? Int(pieces[1]) : 1, step > 0
            else { throw Problem(description: "\(text): \(part) is no part of \(range.lowerBound)-\(range.upperBound)") }
            found.formUnion(stride(from: whole.lowerBound, through: whole.upperBound, by: step))
        }
        return found
    }

    /// The first time after this one, in seconds of the Unix epoch; nil if there is none within five years.
    func next(after time: Int64) -> Int64? {
        var minute = time / 60 + 1
        let end = minute + 5 * 366 * 24 * 60
        while minute < end {
            let date = CivilDate(days: minute / 1_440)
            guard months.contains(date.month), isDay(date, minute / 1_440) else {
                minute = (minute / 1_440 + 1) * 1_440
                continue
            }
            guard hours.contains(Int(minute % 1_440 / 60)) else {
                minute = (minute / 60 + 1) * 60
                continue
            }
            if minutes.contains(Int(minute % 60)) { return minute * 60 }
            minute += 1
        }
        return nil
    }

    private func isDay(_ date: CivilDate, _ number: Int64) -> Bool {
        // The epoch began on a Thursday.
        let (byDay, byWeekday) = (days.contains(date.day), weekdays.contains(Int((number + 4) % 7)))
        return isAnyDay || isAnyWeekday ? byDay && byWeekday : byDay || byWeekday
    }
}

/// A day of the Gregorian calendar.
struct CivilDate: Equatable {
    let year: Int
    let month: Int
    let day: Int

    /// - Parameter days: since 1970-01-01, which may not be later than today.
    init(days: Int64) {
        // Years that begin in March have their odd day at the end.
        let shifted = Int(days) + 719_468
        let era = shifted / 146_097
        let dayOfEra = shifted % 146_097
        let yearOfEra = (dayOfEra - dayOfEra / 1_460 + dayOfEra / 36_524 - dayOfEra / 146_096) / 365
        let dayOfYear = dayOfEra - (365 * yearOfEra + yearOfEra / 4 - yearOfEra / 100)
        let shiftedMonth = (5 * dayOfYear + 2) / 153
        day = dayOfYear - (153 * shiftedMonth + 2) / 5 + 1
        month = shiftedMonth < 10 ? shiftedMonth + 3 : shiftedMonth - 9
        year = yearOfEra + era * 400 + (month <= 2 ? 1 : 0)
    }
}

/// Times as people write them: `2026-12-18T03:40Z`.
enum TimeText {
    /// Up to the year 9999: what is computed with them stays a time.
    static let range: ClosedRange<Int64> = 0...253_402_300_799

    static func text(_ time: Int64) -> String {
        let date = CivilDate(days: time / 86_400)
        func two(_ number: Int) -> String { number < 10 ? "0\(number)" : "\(number)" }
        let seconds = Int(time % 86_400)
        return
            "\(date.year)-\(two(date.month))-\(two(date.day))T\(two(seconds / 3_600)):\(two(seconds / 60 % 60)):\(two(seconds % 60))Z"
    }

    /// nil for what is no time in UTC.
    static func parse(_ text: String) -> Int64? {
        guard text.hasSuffix("Z") else { return nil }
        let parts = text.dropLast().split(separator: "T", omittingEmptySubsequences: false)
        let date = (parts.first ?? "").split(separator: "-", omittingEmptySubsequences: false).map { Int($0) ?? -1 }
        let clock = parts.count == 2 ? parts[1].split(separator: ":", omittingEmptySubsequences: false).map { Int($0) ?? -1 } : []
        guard date.count == 3, (1970...9999).contains(date[0]), (1...12).contains(date[1]), (1...31).contains(date[2]),
            (2...3).contains(clock.count),
            (0...23).contains(clock[0]), clock.dropFirst().allSatisfy({ (0...59).contains($0) })
        else { return nil }
        // No month is so long that its last day is missed.
        var days = Int64((date[0] - 1970) * 365 + (date[0] - 1969) / 4 - (date[0] - 1901) / 100 + (date[0] - 1601) / 400)
        let lengths = [31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31]
        let isLeapYear = date[0] % 4 == 0 && (date[0] % 100 != 0 || date[0] % 400 == 0)
        guard date[2] <= lengths[date[1] - 1] + (isLeapYear && date[1] == 2 ? 1 : 0) else { return nil }
        days += Int64(lengths[..<(date[1] - 1)].reduce(0, +) + date[2] - 1) + (isLeapYear && date[1] > 2 ? 1 : 0)
        return days * 86_400 + Int64(clock[0] * 3_600 + clock[1] * 60 + (clock.count > 2 ? clock[2] : 0))
    }
}
