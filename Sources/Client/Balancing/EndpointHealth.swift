import Host

/// What probes and requests have shown about one endpoint, and when to probe it next. Time and randomness are handed in.
struct EndpointHealth {
    enum Condition: Equatable { case unknown, up, down(LeaveReason) }

    private(set) var condition = Condition.unknown
    /// From the last probe that was answered.
    private(set) var report: ProbeReport?
    /// From the last report that had one. A member that is starting reports none.
    private(set) var lastMemberID: UInt64?
    var claim = LeaderClaim()
    /// Why the last probe failed, in words; nil after one that passed.
    private(set) var lastProblem: String?
    /// The last probe could not connect. An overloaded member that still answers clients does not count.
    private(set) var isUnreachable: Bool = false
    private(set) var lastAnswer: Instant?
    /// Of the last answered probe.
    private(set) var probeLatency: Instant.Span?
    /// Probes in a row that passed, and that failed.
    private(set) var passed = 0
    private(set) var failed = 0
    /// Probes in a row that were not answered in time and count for nothing.
    private var excused = 0
    /// Probes in a row that were answered by a member without leader.
    private(set) var leaderless = 0
    private(set) var probing: Instant?
    /// When the outstanding probe was last reported as late.
    private var lateAt: Instant?
    /// Of the last answered probes, late ones included. Empty after a probe that got no answer.
    private var latencies: [Instant.Span] = []
    /// In nanoseconds. It rises by a millisecond with each slower probe, in case the route has become longer.
    private var lowestLatency: Int64?
    private var dials: DialBackoff = DialBackoff()
    /// The last probe was answered, if only late, and the next one is not late yet.
    private var isResponding: Bool = false
    private(set) var nextProbe: Instant
    /// The next probe comes after the idle interval, or has been sent early and is not answered yet.
    private(set) var isIdle = false
    /// The next probe comes only if a heartbeat is overdue, or has been sent early and is not answered yet.
    private(set) var awaitsHeartbeat: Bool = false
    private var lastProbe: Instant = Instant(nanoseconds: 0)
    /// Set from outside: the cluster the endpoint belongs to is not the one that is served.
    var isForeign = false
    /// Set from outside: it has reported another leader than the majority, whose reports may be outdated.
    var awaitsMajority: Bool = false
    private(set) var ejection = Ejection()
    private var backOff = 0
    private(set) var silence = Silence()
    /// When it last responded after it had been silent.
    private(set) var returnedAt: Instant?
    /// When it last reported a new term.
    private(set) var electedAt: Instant?
    /// The start of the last probe that was answered.
    private var lastAnsweredProbe = Instant(nanoseconds: 0)
    private var lastHeartbeat = Instant(nanoseconds: 0)
    /// The member has received the outstanding probe, and does not answer it.
    var isProbeStuck: Bool = false
    var progress = LagDetector()
    /// Set from outside: no endpoint with less lag can serve.
    var toleratedLag: Lag = .none

    init(firstProbe: Instant) { nextProbe = firstProbe }

    var hasBeenProbed: Bool { condition != .unknown || failed > 0 }

    var isSilent: Bool {
        guard case .down(let reason) = condition else { return false }
        return reason.memberIsSilent && lastAnswer != nil && !isResponding
    }

    /// The start of the outstanding probe, if the endpoint has hung and then responded. Its calls stay meanwhile.
    var returnProbe: Instant? { condition == .down(.hung) && isResponding ? probing : nil }

    func hasAnswered(since time: Instant) -> Bool { lastAnswer.map { $0 >= time } ?? false }

    /// A response to an earlier probe does not count.
    func hasReported(after time: Instant) -> Bool { max(lastAnsweredProbe, lastHeartbeat) >= time }

    /// One slow probe does not change it.
    var roundTrip: Instant.Span? { latencies.min() }

    /// By how many nanoseconds the last probe was slower than the fastest, which distance does not explain.
    var queueingDelay: Int64? { latencies.last.map { $0.nanoseconds - (lowestLatency ?? 0) } }

    var standing: Standing {
        guard servesButForLag else { return standingWithoutLag }
        return progress.lag > toleratedLag ? .ejected : progress.isUntried ? .unproven : .serving
    }

    var servesButForLag: Bool { standingWithoutLag == .serving }

    private var standingWithoutLag: Standing {
        if isForeign { return .forbidden }
        switch condition {
        case .unknown: return .unproven
        case .down(let reason): return reason == .ownAddress ? .forbidden : .down
        case .up: break
        }
        guard let report else { return .unproven }
        if report.alarms.contains(.corrupt) { return .corrupt }
        if report.isLearner { return .learner }
        if !report.hasLeader || report.notReady != nil { return .noLeader }
        return ejection.isForFailures ? .ejected : awaitsMajority ? .unproven : .serving
    }

    /// Why streams should not stay here, when they should not.
    func leaveReason(fall: Int) -> LeaveReason? {
        switch standing {
        case .serving, .unproven: return nil
        case .ejected: return ejection.isForFailures ? .failing : progress.lag.leaveReason
        // A cluster that elects a leader has none for a moment: not worth moving for.
        case .noLeader: return leaderless >= fall ? .noLeader : nil
        case .learner: return .learner
        case .corrupt: return .corrupt
        case .forbidden: return isForeign ? .wrongCluster : .ownAddress
        // Members that were paused together return within moments of each other.
        case .down where condition == .down(.hung) && isResponding: return nil
        case .down where condition == .down(.unreachable) && isResponding: return .delayed
        case .down:
            if case .down(let reason) = condition { return reason }
            return nil
        }
    }

    /// Why the endpoint is not served like others, in words; of one that serves what the last probe complained of, if anything.
    /// - Parameter served: the cluster that is.
    func problem(_ standing: Standing, served: UInt64?, isFixed: Bool) -> String? {
        switch standing {
        case .forbidden where isForeign:
            let (own, other) = (report?.clusterID, served)
            let names = [own, other].map { $0.map { String($0, radix: 16) } ?? "unknown" }
            return "it belongs to cluster \(names[0]), and the proxy forwards to cluster \(names[1])"
                + (isFixed ? " (--cluster-id)" : "")
        case .corrupt: return "it has an active CORRUPT alarm"
        case .learner: return "it is a learner, which has no vote and serves few requests"
        case .noLeader: return lastProblem ?? "it has no leader"
        case .ejected: return progress.lag.problem ?? lastProblem ?? "requests to it have failed"
        case .down: return lastProblem ?? "it is responding again and must pass more health checks"
        case .serving: return progress.lag.problem ?? lastProblem
        case .unproven where progress.isUntried: return "it is responding again and must complete a linearizable read"
        case .unproven, .forbidden: return lastProblem
        }
    }

    // MARK: Probes

    /// A probe is due: it is taken for sent.
    mutating func probeIfDue(now: Instant) -> Bool {
        guard probing == nil, nextProbe <= now else { return false }
        (probing, lastProbe) = (now, now)
        dials.began(now: now)
        if condition == .up { silence.probeSent(usual: latencies.max() ?? .seconds(0), now: now) }
        return true
    }

    /// Something looks wrong: the next probe is sent now, or as soon as the backoff allows.
    mutating func probeSoon(now: Instant) { nextProbe = min(nextProbe, max(now, dials.nextDial)) }

    mutating func endBackoff(now: Instant) {
        dials = DialBackoff()
        if failed > 0 { probeSoon(now: now) }
    }

    /// The probe stays outstanding, so that a paused member gets no further ones, and its return is noticed at once.
    mutating func probeIsLate(isConnected: Bool, lastHeard: Instant?, now: Instant, _ settings: BalancingSettings) {
        guard let started = probing else { return }
        let since: Instant = exchange(&lateAt, with: now) ?? started
        let (failure, detail): (ProbeFailure, String) =
            isConnected ? (.timedOut, "request timed out") : (.connectTimedOut, "connection timed out")
        count(failure, detail, since: since, lastHeard: lastHeard, now: now, settings)
    }

    mutating func probeFinished(
        _ result: ProbeResult, lastHeard: Instant?, now: Instant, _ settings: BalancingSettings, _ random: inout SeededRandom
    ) {
        let started = probing.take() ?? now
        let wasLate: Bool = lateAt.take() != nil && condition != .up
        isProbeStuck = false
        switch result {
        case .answered(let found):
            update(found.completed(by: report), now: now)
            lastAnsweredProbe = started
            if isSilent {
                returnedAt = now
                progress.silenceEnded(now: now)
            }
            silence.answered(now: now)
            probeLatency = now - started
            latencies = Array(latencies.suffix(2)) + [now - started]
            lowestLatency = min((now - started).nanoseconds, lowestLatency.map { $0 + 1_000_000 } ?? .max)
            (lastAnswer, awaitsHeartbeat) = (now, false)
            (isIdle, isUnreachable, isResponding, dials) = (false, false, true, DialBackoff())
            guard !wasLate else { break }
            lastProblem = found.notReady
            (passed, failed, excused) = (passed + 1, 0, 0)
            leaderless = found.hasLeader && found.notReady == nil ? 0 : leaderless + 1
            // Requests that failed when it went down say nothing about it now.
            if condition != .up { ejection.forgetFailures() }
            if condition == .unknown || passed >= settings.rise { condition = .up }
            ejection.probePassed(startedAt: started)
        case .failed(let failure, let detail):
            latencies = []
            dials.failed(failure.backoff, now: now, &random)
            count(failure, detail, since: started, lastHeard: lastHeard, now: now, settings)
            // A probe that timed out has waited long enough already.
            if excused > 0 || wasLate && failure.isTimeout { return nextProbe = max(now, dials.nextDial) }
        }
        schedule(now: now, settings, &random)
    }

    private mutating func update(_ found: ProbeReport, now: Instant) {
        if let old = report?.raftTerm, let new = found.raftTerm, old != new { electedAt = now }
        claim.note(found, isUp: condition == .up, now: now)
        report = found
        lastMemberID = found.memberID ?? lastMemberID
    }

    private mutating func count(
        _ failure: ProbeFailure, _ detail: String, since: Instant, lastHeard: Instant?, now: Instant,
        _ settings: BalancingSettings
    ) {
        (isIdle, awaitsHeartbeat, isResponding, passed) = (false, false, false, 0)
        if failure.isTimeout, isExcused(since, lastHeard, now, settings) {
            silence.restart(now: now)
            return excused += 1
        }
        silence.notice(since: since, now: now)
        lastProblem = detail
        // Calls keep waiting for the first response on a new connection, instead of opening a second one.
        let hasNoContact: Bool = failure == .connectTimedOut || failure == .timedOut && isUnreachable && probing != nil
        isUnreachable = failure.isRefusal || hasNoContact && (lastHeard ?? since) <= since
        (failed, excused) = (failed + 1, 0)
        if condition != .up || failure.isDecisive || failed >= settings.fall { condition = .down(failure.leaveReason) }
    }

    /// Clients heard from the endpoint in the second half of the wait. One that hung before is not excused, and one that hung since is
    /// found after the next wait, which begins now: half a wait later at most.
    private func isExcused(_ started: Instant, _ lastHeard: Instant?, _ now: Instant, _ settings: BalancingSettings) -> Bool {
        guard let lastHeard, condition == .up, excused < settings.excusedTimeouts else { return false }
        return lastHeard >= started + Instant.Span(nanoseconds: (now - started).nanoseconds / 2)
    }

    private mutating func schedule(now: Instant, _ settings: BalancingSettings, _ random: inout SeededRandom) {
        var wait = settings.probeInterval.nanoseconds
        switch condition {
        case .up where failed > 0, .down where isResponding:
            // On the way down or up: the next look decides.
            wait /= 4
            backOff = 0
        case .down:
            let longest = max(settings.longestProbeInterval, settings.probeInterval)
            wait = Backoff(first: settings.probeInterval, longest: longest).delay(backOff).nanoseconds
            backOff += 1
        case .up, .unknown: backOff = 0
        }
        nextProbe = max(dials.nextDial, now + Instant.Span(nanoseconds: wait).varied(by: settings.probeJitter, &random))
    }

    mutating func postponeProbe(until time: Instant) { if condition == .up, passed > 0 { nextProbe = max(nextProbe, time) } }

    /// No client uses the endpoint. If it has just passed a probe, the next one can wait.
    mutating func rest(now: Instant, _ settings: BalancingSettings, _ random: inout SeededRandom) {
        guard let interval = settings.idleProbeInterval, passed > 0, [.serving, .learner].contains(standing) else {
            return
        }
        isIdle = true
        nextProbe = now + interval.varied(by: settings.probeJitter, &random)
    }

    // MARK: Heartbeats

    mutating func heartbeatArrived(_ found: ProbeReport, now: Instant, _ settings: BalancingSettings) {
        guard condition == .up else { return }
        update(found, now: now)
        lastAnswer = now
        lastHeartbeat = now
        if passed > 0 { lastProblem = found.notReady }
        guard !found.hasLeader || found.notReady != nil else { return leaderless = 0 }
        guard leaderless == 0 else { return }
        // Probes decide whether this lasts long enough to move streams.
        (leaderless, isIdle, awaitsHeartbeat) = (1, false, false)
        nextProbe = min(nextProbe, now + settings.probeInterval)
    }

    /// Postpones the next probe, unless a decision waits for it.
    mutating func awaitHeartbeat(until overdue: Instant, isProxyIdle: Bool, now: Instant, _ settings: BalancingSettings) {
        guard probing == nil, condition == .up, passed > 0, !isForeign, !ejection.isForFailures,
            leaderless == 0 || leaderless >= settings.fall
        else { return }
        (nextProbe, awaitsHeartbeat) = (overdue, true)
        isIdle = isProxyIdle && [.serving, .learner].contains(standing)
        // Slow probes lengthen the timeouts, and only further probes can shorten them again.
        let wasSlow: Bool = roundTrip ?? .seconds(0) >= .milliseconds(200)
        if settings.hasUser || wasSlow, let interval = settings.idleProbeInterval {
            nextProbe = min(overdue, lastProbe + interval)
        }
    }

    mutating func resumeProbes(now: Instant, _ settings: BalancingSettings) {
        if awaitsHeartbeat { nextProbe = min(nextProbe, max(now, lastProbe + settings.probeInterval)) }
    }

    // MARK: Linearizable reads

    mutating func readFinished(_ result: ReadResult, timeout: Instant.Span, now: Instant) {
        progress.readFinished(result, timeout: timeout, now: now)
        guard let length = ejection.lagLength else { return }
        if result == .unsupported || progress.quickSince.map({ now - $0 >= length }) == true { endLag(now: now) }
    }

    /// Also for an endpoint that no longer serves the reads which would end its ejection.
    mutating func endLag(now: Instant) {
        guard ejection.lagLength != nil else { return }
        progress.recover()
        ejection.endLag(now: now)
    }

    /// The member has stalled only if a later probe on the same connection is answered, or is stuck in the member. Otherwise the read may be
    /// held up by the network, or behind other responses.
    mutating func readIsOverdue(_ isOverdue: Bool, now: Instant) {
        progress.readIsOverdue(isOverdue, now: now)
        guard let since = progress.overdueSince, progress.lag < .stalled, condition == .up else { return }
        if lastAnsweredProbe >= since || isProbeStuck { progress.worsen(to: .stalled) } else { probeSoon(now: now) }
    }

    /// A bulk transfer delays a probe as much as a read, so a read is slow by itself only if a later probe has been quicker than `limit`.
    func mayBeQueued(since start: Instant, limit: Instant.Span, now: Instant) -> Bool {
        progress.isUnderBulk(readSince: start, now: now) && (lastAnsweredProbe < start || probeLatency ?? limit >= limit)
    }

    /// Sends the probe that ``mayBeQueued(since:limit:now:)`` needs.
    mutating func measureQueue(since start: Instant, now: Instant) {
        if start < progress.bulkEnd, lastAnsweredProbe < start, condition == .up { probeSoon(now: now) }
    }

    /// True if an ejection has begun.
    mutating func ejectIfLagging(now: Instant, _ settings: BalancingSettings) -> Bool {
        guard progress.lag != .none, ejection.lagLength == nil else { return false }
        ejection.beginLag(now: now, settings)
        return true
    }

    // MARK: Requests

    /// Returns how long the endpoint was ejected for, if it was ejected by this.
    mutating func countFailure(successesBefore: Int, now: Instant, _ settings: BalancingSettings) -> Instant.Span? {
        probeSoon(now: now)
        // An endpoint that is down or has no leader is out of service already, and an ejection would outlast its trouble.
        guard condition == .up, standing != .noLeader else { return nil }
        return ejection.countFailure(successesBefore: successesBefore, now: now, settings)
    }

    mutating func advance(now: Instant) {
        if let started = probing, let deadline = silence.deadline, deadline <= now { silence.notice(since: started, now: now) }
        let awaited = ejection.awaitsProbe
        ejection.advance(now: now)
        // Its time is over: what decides is a probe that begins now.
        if !awaited, ejection.awaitsProbe { probeSoon(now: now) }
    }
}

extension Instant.Span {
    /// Longer or shorter at random by up to `share`, so that many proxies do not act in step.
    func varied(by share: Double, _ random: inout SeededRandom) -> Instant.Span {
        Instant.Span(nanoseconds: nanoseconds + Int64(Double(nanoseconds) * (share * Double.random(in: -1...1, using: &random))))
    }
}
