import Bytes
import Host
import Raft

/// Linearizable reads that wait for a read index, and then for the state machine to reach it.
///
/// One index serves every read that arrived before it was requested. Reads that arrive while a request is under way wait for the next.
/// A request may get lost on its way to the leader without notice, so it is repeated until the reads' time is up.
///
/// Each retry has a new context, because an etcd leader would confirm a repeated one with responses to its earlier heartbeats. The response
/// to an earlier request still counts for the reads that preceded it, since a round trip may take longer than ``retryInterval``.
struct PendingReads: ~Copyable {
    /// After this long without an answer the question is asked again (etcd's `readIndexRetryTime`).
    static let retryInterval = Instant.Span.milliseconds(500)
    /// What a read loses at most when a follower falls silent that the leader has asked alone.
    static let patienceWithQuickest = Instant.Span.milliseconds(10)

    private struct Waiter {
        let reply: ReplyAddress
        let deadline: Instant
        let returnsData: Bool
        /// The first request that was sent after it had arrived.
        let firstQuestion: UInt64
    }

    /// In order of arrival, so of deadline, like the two below.
    private var next: [Waiter] = []
    private var asked: [Waiter] = []
    private var ready: [(index: LogIndex, waiters: [Waiter])] = []
    private var question: UInt64 = 0
    private var retryDue: Instant?
    private let memberID: MemberID
    private let salt: UInt64

    /// Questions of all members and of all starts differ: leaders of etcd 3.5 take equal ones for one, and an answer may arrive
    /// after a restart. `salt` tells the starts of one member apart.
    init(memberID: MemberID, salt: UInt64) {
        self.memberID = memberID
        self.salt = salt
    }

    var count: Int { next.count + asked.count + ready.reduce(0) { $0 + $1.waiters.count } }

    mutating func add(_ reply: ReplyAddress, deadline: Instant, returnsData: Bool = true) {
        next.append(Waiter(reply: reply, deadline: deadline, returnsData: returnsData, firstQuestion: question + 1))
    }

    /// The context of a question to ask now, if there is one.
    mutating func dueQuestion(_ now: Instant) -> [UInt8]? {
        // A client's read does not wait for the member's own probe.
        let startsBatch: Bool = !next.isEmpty && !asked.contains(where: \.returnsData)
        guard startsBatch || !asked.isEmpty && retryDue.map({ $0 <= now }) == true else { return nil }
        asked += next
        next.removeAll(keepingCapacity: true)
        question += 1
        retryDue = now + PendingReads.retryInterval
        return context(of: question)
    }

    /// Whoever was asked no longer leads: the next ``dueQuestion(_:)`` asks again.
    mutating func askAgain(_ now: Instant) { retryDue = now }

    mutating func confirmed(_ states: [ReadState]) {
        for state in states {
            guard let number = question(of: state.context) else { continue }
            let count: Int = asked.firstIndex { $0.firstQuestion > number } ?? asked.count
            guard count > 0 else { continue }
            ready.append((state.index, Array(asked.prefix(count))))
            asked.removeFirst(count)
        }
    }

    /// While set, confirmed reads keep waiting, because the member's data is not verified.
    var isHeld = false

    mutating func takeAnswerable(applied: LogIndex) -> [ReplyAddress] {
        guard !ready.isEmpty else { return [] }
        guard !isHeld else { return takeWithoutData(applied: applied) }
        let answerable = ready.filter { $0.index <= applied }.flatMap(\.waiters)
        ready.removeAll { $0.index <= applied }
        return answerable.map(\.reply)
    }

    private mutating func takeWithoutData(applied: LogIndex) -> [ReplyAddress] {
        var taken: [ReplyAddress] = []
        for at in ready.indices where ready[at].index <= applied {
            taken += ready[at].waiters.filter { !$0.returnsData }.map(\.reply)
            ready[at].waiters.removeAll { !$0.returnsData }
        }
        ready.removeAll { $0.waiters.isEmpty }
        return taken
    }

    /// Takes out the reads whose time is up.
    mutating func expire(_ now: Instant, _ body: (ReplyAddress) -> Void) {
        func expired(_ waiters: inout [Waiter]) {
            let count = waiters.firstIndex { $0.deadline > now } ?? waiters.count
            guard count > 0 else { return }
            for waiter in waiters.prefix(count) { body(waiter.reply) }
            waiters.removeFirst(count)
        }
        for at in ready.indices { expired(&ready[at].waiters) }
        ready.removeAll { $0.waiters.isEmpty }
        expired(&asked)
        expired(&next)
    }

    /// Of the read that has waited longest.
    var firstDeadline: Instant? { (ready.first?.waiters.first ?? asked.first ?? next.first)?.deadline }

    /// The next deadline or retry.
    var nextWake: Instant? {
        var wake = Earliest()
        wake.consider(firstDeadline)
        if !asked.isEmpty { wake.consider(retryDue) }
        return wake.instant
    }

    /// nil for a context that this process has not used.
    private func question(of context: [UInt8]) -> UInt64? {
        let number: UInt64 = context.suffix(8).reduce(0) { $0 << 8 | UInt64($1) }
        return number <= question && context == self.context(of: number) ? number : nil
    }

    private func context(of question: UInt64) -> [UInt8] {
        var writer = ByteWriter(capacity: 24)
        writer.appendBigEndian(memberID)
        writer.appendBigEndian(salt)
        writer.appendBigEndian(question)
        return writer.array()
    }
}
