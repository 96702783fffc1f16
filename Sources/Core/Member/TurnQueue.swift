import Host
import Raft

/// The input of the next turn, and which thread takes it: the member thread, or a *deputy*, an event loop's thread that is awake already.
/// A deputy acts only while the member thread sleeps, so input is processed in order and none is left without a thread.
public struct TurnQueue: Sendable {
    /// What the member thread does next.
    public enum Step: Sendable {
        case fail(MemberFailure)
        /// Returned once. The turns after it prepare the stop.
        case stop
        case takeTurn(Inbox)
        case pause
        case sleep(until: Instant?)
    }

    /// etcd's `maxPendingProposals`. Messages past either limit are dropped, and the leader sends them again.
    private static let largestMessageCount: Int = 4096
    private static let largestEntryBytes: Int = 64 << 20

    /// No turns are taken, except to stop.
    public var isPaused: Bool = false
    private var inbox: Inbox = Inbox()
    private var entryBytes: Int = 0
    private var isAsleep: Bool = false
    private var hasDeputy: Bool = false
    private var isStopRequested: Bool = false
    private var isPreparingStop: Bool = false
    private var failure: MemberFailure?
    /// When the member thread wakes by itself.
    private var wake: Instant?

    public init() {}

    private var isUnattended: Bool { isAsleep && !hasDeputy && !inbox.isEmpty }

    private mutating func take<Part>(_ part: (inout Inbox) -> Part) -> Part {
        defer { entryBytes = inbox.entryBytes }
        return part(&inbox)
    }

    // MARK: any thread

    public mutating func add(_ change: (inout Inbox) -> Void) { change(&inbox) }
    public mutating func fail(_ failure: MemberFailure) { self.failure = self.failure ?? failure }
    public mutating func stop() { isStopRequested = true }

    /// Returns whether the member thread was asleep, and so needs a signal.
    public mutating func wakeUp() -> Bool { exchange(&isAsleep, with: false) }

    /// If the result `isUnattended`, the caller must become a deputy or wake the member thread.
    public mutating func addQuietly(_ arrived: Inbox) -> (messagesTaken: Int, isUnattended: Bool) {
        var taken = 0
        for message in arrived.messages {
            let bytes = message.entryBytes
            guard inbox.messages.count < Self.largestMessageCount, bytes == 0 || entryBytes < Self.largestEntryBytes else {
                break
            }
            inbox.messages.append(message)
            entryBytes += bytes
            taken += 1
        }
        inbox.requests += arrived.requests
        return (taken, isUnattended)
    }

    // MARK: a deputy

    /// Whether the caller is the deputy now, until ``endDeputy()``.
    public mutating func beginDeputy() -> Bool { isAsleep && !exchange(&hasDeputy, with: true) }

    /// Returns whether input is unattended now.
    public mutating func endDeputy() -> Bool {
        hasDeputy = false
        return isUnattended
    }

    /// The caller must hold the member already, or turns could overtake each other. Turns that are due by the time, and those of a stop,
    /// are left to the member thread.
    public mutating func takeAsDeputy(at now: Instant, if isWanted: (Inbox) -> Bool) -> Inbox? {
        guard isAsleep, !isPreparingStop, wake.map({ $0 > now }) ?? true, isWanted(inbox) else { return nil }
        return take { $0.takeForTurn() }
    }

    /// A deputy's turn needs another by `time`. Returns whether the member thread has to be woken to shorten its sleep.
    public mutating func advanceWake(to time: Instant) -> Bool {
        guard wake.map({ time < $0 }) ?? true else { return false }
        wake = time
        return true
    }

    // MARK: the member thread

    public var mustPause: Bool { isPaused && !isStopRequested && !isPreparingStop && failure == nil }

    public mutating func turnEnded(nextWake: Instant?) { wake = nextWake }

    public mutating func next(now: Instant) -> Step {
        if let failure { return .fail(failure) }
        if exchange(&isStopRequested, with: false) {
            isPreparingStop = true
            return .stop
        }
        if mustPause { return .pause }
        guard !inbox.isEmpty || wake.map({ $0 <= now }) ?? false else {
            isAsleep = true
            return .sleep(until: wake)
        }
        return .takeTurn(take { $0.takeForTurn() })
    }

    /// The messages that have arrived since `arrived` was taken, as far as they fit into its turn.
    public mutating func takeMessages(beside arrived: Inbox) -> [Message] {
        let limit = Inbox.bytesPerTurn - arrived.entryBytes
        return take { $0.takeMessages(entryBytes: limit) }
    }
}
