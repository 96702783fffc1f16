import Host
import Member
import Raft
import StateMachine

/// A lease ends no later than checkpoints promise, in a cluster of Quorate alone. Times are true ones; clocks may run slow.
///
/// A lease that nobody renews lives for its time to live T, and each change of leaders adds at most
/// - the election timeout, as a new leader gives it to every lease in case the one before renewed it at its last moment,
/// - a second, for what is left is written down in whole seconds, rounded up,
/// - the time until the next leader's first entry is applied,
/// - a second for every 750 leases, as a new leader spreads their ends,
/// - what had passed since the last checkpoint, or since this leader's first entry: while the cluster is whole at most two fifths of
///   T after the grant, less than T after a renewal, and an eighth of T after a checkpoint or an election (a second at least, five
///   minutes at most), after the moment in which the leader has learnt what the others are.
///
/// Of this the log tells what is necessary: the end that a leader may choose follows from its first entry, for what is left is what
/// the log says there, and from the grants and renewals it takes. The rest is that a leader of a whole cluster keeps the log up to date.
final class LeaseCheckpointChecker {
    private struct Course {
        /// What the present leader counts from.
        enum Start { case grant, renewal, election }

        let ttl: Int64
        var start = Start.grant
        /// Seconds, as the log says; 0 for the whole time.
        var left: Int64 = 0
        /// The latest end the present leader may choose.
        var end: Instant

        var secondsLeft: Int64 { left > 0 ? left : ttl }
    }

    private var courses: [Int64: Course] = [:]
    let electionTimeout: Instant.Span
    /// When leaders applied their first entries.
    private(set) var promotions: [Instant] = []
    /// Since when nothing has been wrong anywhere; nil while something is.
    private(set) var wholeSince: Instant?
    /// A revocation that an earlier leader has proposed is applied before the next leader's first entry.
    private var lastWithoutLeader = Instant(nanoseconds: 0)

    /// Clocks run a twentieth slow at most.
    static let slowestPercent: Int64 = 106
    /// What a leader takes to ask the others what they are, and what is due to go through the log.
    static let reaction = Instant.Span.milliseconds(1_500)
    private static let shortestInterval = Instant.Span.seconds(1)
    private static let longestInterval = Instant.Span.seconds(300)

    init(electionTimeout: Instant.Span) { self.electionTimeout = electionTimeout }

    /// How far the log may be behind under the leader of a whole cluster.
    static func interval(_ ttl: Int64, isFirst: Bool) -> Instant.Span {
        let part = Instant.Span.milliseconds(ttl * 1000 * (isFirst ? 16 : 5) / 40)
        return max(shortestInterval, min(longestInterval, part))
    }

    static func slow(_ span: Instant.Span) -> Instant.Span { Instant.Span(nanoseconds: span.nanoseconds / 100 * slowestPercent) }

    // MARK: what happens

    func granted(_ id: Int64, ttl: Int64, now: Instant) {
        courses[id] = Course(ttl: ttl, end: now + LeaseCheckpointChecker.slow(.seconds(ttl)))
    }

    /// A leader took a renewal.
    func renewed(_ id: Int64, now: Instant) {
        guard let ttl = courses[id]?.ttl else { return }
        courses[id]?.start = .renewal
        courses[id]?.end = now + LeaseCheckpointChecker.slow(.seconds(ttl))
    }

    /// A checkpoint entered the log.
    func wrote(_ id: Int64, left: Int64) { courses[id]?.left = left }

    /// A new leader applies its first entry.
    func promoted(now: Instant) {
        promotions.append(now)
        let spread = Int64(courses.count / LeaseTable.endsPerSecond)
        for (id, course) in courses {
            let span = Instant.Span.seconds(course.secondsLeft + spread).nanoseconds + electionTimeout.nanoseconds
            courses[id]?.start = .election
            courses[id]?.end = now + LeaseCheckpointChecker.slow(Instant.Span(nanoseconds: span))
        }
    }

    /// A leader makes up for its stall.
    func extended(by span: Instant.Span) {
        for (id, course) in courses { courses[id]?.end = course.end + LeaseCheckpointChecker.slow(span) }
    }

    /// From now on nothing is wrong anywhere.
    func becameWhole(now: Instant) { wholeSince = now }
    func hasNoLeader(now: Instant) { lastWithoutLeader = now }
    func wasDisturbed() { wholeSince = nil }

    /// It is revoked, whoever asked for it.
    func ended(_ id: Int64, now: Instant) throws {
        guard let course = courses.removeValue(forKey: id) else { return }
        try checkEnd(id, course, now)
    }

    // MARK: what must hold

    /// To be looked at now and then.
    func check(now: Instant) throws {
        guard let wholeSince, let promotion = promotions.last else { return }
        for (id, course) in courses.sorted(by: { $0.key < $1.key }) {
            try checkEnd(id, course, now)
            guard now < course.end, now - max(wholeSince, promotion) > LeaseCheckpointChecker.reaction else { continue }
            if course.left == 0, course.start == .renewal { continue }
            let interval = LeaseCheckpointChecker.interval(course.ttl, isFirst: course.left == 0 && course.start == .grant)
            let overstated = Instant.Span.seconds(course.secondsLeft).nanoseconds - (course.end - now).nanoseconds
            let limit =
                LeaseCheckpointChecker.slow(interval).nanoseconds + LeaseCheckpointChecker.reaction.nanoseconds + 1_000_000_000
            guard overstated <= limit else {
                throw Violation(
                    "lease-times",
                    "the log leaves lease \(id) \(course.secondsLeft) of \(course.ttl) s, when it has "
                        + "\((course.end - now).seconds) s at most")
            }
        }
    }

    private func checkEnd(_ id: Int64, _ course: Course, _ now: Instant) throws {
        guard let wholeSince, let promotion = promotions.last else { return }
        let late = now - max(course.end, wholeSince, promotion, lastWithoutLeader)
        guard late <= LeaseCheckpointChecker.reaction else {
            throw Violation("lease-late", "lease \(id) of \(course.ttl) s lives for \(late.seconds) s longer than it may")
        }
    }
}

extension Instant.Span {
    static func + (a: Instant.Span, b: Instant.Span) -> Instant.Span {
        Instant.Span(nanoseconds: a.nanoseconds + b.nanoseconds)
    }
}
