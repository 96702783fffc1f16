import Host

/// How far an endpoint that answers its probes falls behind the others in completing linearizable reads.
enum Lag: Comparable, Sendable {
    case none
    /// It has been slow or stalled, and its reads have not been quick for long enough yet.
    case recovering
    case slow
    /// Its read has waited for the probe timeout.
    case stalled
    /// Its read has been given up.
    case failing

    /// Moves that cost a client something wait for longer, because a stall often ends within seconds.
    var leaveReason: LeaveReason { self == .failing ? .failing : self == .stalled ? .stalled : .slow }

    /// For the endpoint's status.
    var problem: String? {
        switch self {
        case .none: nil
        case .recovering: "it has been slow or stalled, and must pass more linearizable reads"
        case .slow: "its linearizable reads take over ten times as long as another member's"
        case .stalled: "its linearizable read has stalled, while another member's complete"
        case .failing: "it does not complete linearizable reads, although another member does"
        }
    }
}

/// Collects the evidence for an endpoint's ``Lag``, and decides when the endpoint needs a read.
struct LagDetector: Sendable {
    /// For so long, a late call or a slow read counts against the endpoint.
    private static let memory: Instant.Span = .seconds(3)
    /// Between the reads of an endpoint that is under suspicion.
    private static let interval: Instant.Span = .milliseconds(150)
    /// Between the reads of an endpoint that recovers. It is shorter than a flapping link's outages.
    private static let recoveryInterval: Instant.Span = .milliseconds(450)
    /// A call that has waited for so long, while reads are quick, may have lost a large packet.
    private static let stuckWait: Instant.Span = .milliseconds(500)
    /// A read without a bulk transfer is remembered for longer, because the next one may have to wait for a slow transfer to end.
    private static let unloadedMemory: Instant.Span = .seconds(10)
    private static let backoff = Backoff(first: .milliseconds(500), longest: .seconds(4))

    private(set) var reads = ReadProbes()
    private(set) var lag: Lag = .none
    /// Since when the reads of a recovering endpoint have been quick.
    private(set) var quickSince: Instant?
    /// When the waiting read began to count as failed.
    private(set) var overdueSince: Instant?
    /// The waiting read has been found slow.
    private var isOutpaced: Bool = false
    /// The waiting read is padded, because calls were stuck although the read before it was quick.
    private(set) var isTestingLargePackets: Bool = false
    /// The endpoint has been silent, and has completed no read since. Its connections to its peers may take longer to recover.
    private(set) var isUntried: Bool = false
    private var isDoubted: Bool = false
    private var lastLateCall: Instant?
    private var lastStuckCall: Instant?
    /// The end of the last read that was slow.
    private var lastSlowRead: Instant?
    /// Consecutive slow or failed reads of an ejected endpoint.
    private var badReads: Int = 0
    /// The worst verdict of this ejection that has been logged.
    private var reportedLag: Lag = .none
    /// Until then, large requests or responses of the proxy's own may fill the link.
    var bulkEnd = Instant(nanoseconds: 0)
    /// The last read that has passed while there were none.
    private var unloadedRead: (end: Instant, latency: Instant.Span)?

    /// Whether a bulk transfer can explain why a read has waited since `start`. It cannot if one took half as long without a transfer.
    func isUnderBulk(readSince start: Instant, now: Instant) -> Bool {
        guard start < bulkEnd else { return false }
        guard let unloadedRead, now - unloadedRead.end < Self.unloadedMemory else { return true }
        return 2 * unloadedRead.latency.nanoseconds < (now - start).nanoseconds
    }

    /// The endpoint needs a read for its own sake, not as a witness.
    func wantsRead(now: Instant) -> Bool {
        isDoubted || isUntried || lag != .none || reads.waitingSince != nil
            || isRecent(lastSlowRead, now) && isRecent(lastLateCall, now)
    }

    mutating func silenceEnded(now: Instant) {
        isUntried = true
        reads.pause(until: now)
    }

    /// No other endpoint could take its place, or be compared with it.
    mutating func skipTrial() { isUntried = false }

    mutating func doubt() { if reads.waitingSince == nil { isDoubted = true } }

    /// - Parameter wait: nil if the call has ended without a result.
    mutating func callIsLate(by wait: Instant.Span?, now: Instant) {
        lastLateCall = now
        if wait ?? Self.stuckWait >= Self.stuckWait { lastStuckCall = now }
        doubt()
    }

    mutating func sendRead(now: Instant) {
        isDoubted = false
        if reads.waitingSince == nil { isTestingLargePackets = isRecent(lastStuckCall, now) && reads.wasJustQuick(now: now) }
        reads.send(now: now)
    }

    /// - Parameter timeout: of one read.
    mutating func readFinished(_ result: ReadResult, timeout: Instant.Span, now: Instant) {
        let start: Instant = reads.waitingSince ?? now
        // A stalled endpoint's reads have no witnesses, so the first one that passes may have taken long.
        let isBad: Bool = result == .failed || isOutpaced || overdueSince != nil || lag >= .stalled
        if result != .failed { isUntried = false }
        if result == .passed, lag >= .stalled { badReads = 0 }
        if result == .failed, lag == .stalled, now - start >= timeout { lag = .failing }
        reads.finished(result, now: now)
        if result == .passed, start >= bulkEnd { unloadedRead = (now, now - start) }
        if result == .passed, isBad { lastSlowRead = now }
        forgetFinishedWait()
        guard result != .unsupported else { return }
        if lag == .none {
            if result == .passed, isRecent(lastSlowRead, now) { reads.pause(until: now + Self.interval) }
        } else if isBad || result == .inconclusive {
            if result == .passed || isBad && lag == .recovering { lag = .slow }
            reads.pause(until: now + Self.backoff.delay(lag == .stalled ? 0 : badReads))
            quickSince = nil
            badReads += 1
        } else {
            lag = .recovering
            quickSince = quickSince ?? start
            badReads = 0
            reads.pause(until: now + Self.recoveryInterval)
        }
    }

    /// The endpoint cannot be read, and what it does meanwhile counts neither for nor against it.
    mutating func suspend() {
        reads.stopWaiting()
        isDoubted = false
        quickSince = nil
        badReads = 0
        forgetFinishedWait()
    }

    private mutating func forgetFinishedWait() {
        guard reads.waitingSince == nil else { return }
        isOutpaced = false
        isTestingLargePackets = false
        overdueSince = nil
    }

    /// The waiting read is slow. One such read may be a hiccup, and a slow read without late calls may be queued behind watch events.
    /// - Parameter isLong: It has waited for the probe timeout.
    mutating func readIsSlow(isLong: Bool, now: Instant) {
        isOutpaced = true
        let isRepeated: Bool = reads.waitingSince.map { isRecent(lastSlowRead, $0) } ?? false
        guard lag != .none || isRecent(lastLateCall, now) && (isLong || isRepeated) else { return }
        worsen(to: .slow)
    }

    mutating func readIsOverdue(_ isOverdue: Bool, now: Instant) { overdueSince = isOverdue ? overdueSince ?? now : nil }

    mutating func worsen(to verdict: Lag) {
        lag = max(lag, verdict)
        quickSince = nil
    }

    mutating func recover() {
        lag = .none
        reportedLag = .none
        quickSince = nil
        lastSlowRead = nil
    }

    /// True once for each verdict that is worse than the earlier ones.
    mutating func hasWorsened() -> Bool { exchange(&reportedLag, with: max(reportedLag, lag)) < lag }

    private func isRecent(_ time: Instant?, _ now: Instant) -> Bool { time.map { now - $0 < Self.memory } ?? false }
}
