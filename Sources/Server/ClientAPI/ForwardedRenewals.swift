import Member
import NIOCore
import Raft

/// Renewals that clients of one event loop ask of a member that does not lead. They go to the leader in batches, also when they are retried.
struct ForwardedRenewals {
    struct Renewal {
        let lease: Int64
        let deadline: NIODeadline
        let completion: LoopMember.Completion
    }

    fileprivate static let timeout = TimeAmount.seconds(7)
    /// Before a leader that refused is asked again, and between two looks for a leader.
    fileprivate static let pause = TimeAmount.milliseconds(50)
    /// These are sent at once. With a second one the leader has work while the first is on its way back.
    private static let immediateRequests = 2
    /// Between further requests, so that a renewal does not wait for the response of a distant leader.
    private static let spacing = TimeAmount.milliseconds(2)
    private static let largestRequestCount = 128

    private var waiting: ArraySlice<Renewal> = []
    private var underWay: [UInt64: [Renewal]] = [:]
    private var lastNumber: UInt64 = 0
    private var lastRequest = NIODeadline.distantPast
    private var leader: MemberID = 0
    private var pauseEnd = NIODeadline.distantPast
    /// Of the earliest timer that is set.
    fileprivate var timer: NIODeadline?

    var isIdle: Bool { waiting.isEmpty && underWay.isEmpty }

    /// When the next batch may leave; nil if there is none, or it has to wait for a response.
    fileprivate var nextRequest: NIODeadline? {
        guard !waiting.isEmpty, underWay.count < Self.largestRequestCount else { return nil }
        return underWay.count < Self.immediateRequests ? pauseEnd : max(pauseEnd, lastRequest + Self.spacing)
    }

    fileprivate mutating func add(_ renewal: Renewal) { waiting.append(renewal) }

    fileprivate mutating func retry(_ renewal: Renewal, now: NIODeadline) {
        waiting.append(renewal)
        pauseEnd = now + Self.pause
    }

    /// An earlier leader may never respond, so its batches are sent again.
    fileprivate mutating func follow(_ newLeader: MemberID) {
        guard newLeader != leader else { return }
        leader = newLeader
        pauseEnd = .distantPast
        waiting = (underWay.sorted { $0.key < $1.key }.flatMap(\.value) + waiting)[...]
        underWay = [:]
    }

    fileprivate mutating func next(_ now: NIODeadline) -> (number: UInt64, leases: [Int64])? {
        guard let nextRequest, nextRequest <= now else { return nil }
        let batch = Array(waiting.prefix(PeerRenewals.limit))
        waiting = batch.count < waiting.count ? waiting.dropFirst(batch.count) : []
        lastNumber += 1
        lastRequest = now
        underWay[lastNumber] = batch
        return (lastNumber, batch.map(\.lease))
    }

    /// Empty if the batch was sent again meanwhile.
    fileprivate mutating func takeBatch(_ number: UInt64) -> [Renewal] { underWay.removeValue(forKey: number) ?? [] }

    fileprivate mutating func takeExpired(_ now: NIODeadline) -> [Renewal] {
        let expired = waiting.filter { $0.deadline <= now }
        if !expired.isEmpty { waiting.removeAll { $0.deadline <= now } }
        return expired
    }
}

extension LoopMember {
    /// Starts a lease's time anew, at the member that leads.
    func renew(_ lease: Int64, _ completion: @escaping Completion) {
        let renewal = ForwardedRenewals.Renewal(
            lease: lease, deadline: eventLoop.now + ForwardedRenewals.timeout, completion: completion)
        let status = published.status
        if status.leader == status.memberID { renewHere(renewal) } else { forwardedRenewals.add(renewal) }
    }

    /// Sends the batches that are due. Call it before the burst's requests are handed to the member, which may lead by now.
    func forwardRenewals() {
        guard !forwardedRenewals.isIdle else { return }
        let status = port.published.status
        let now = eventLoop.now
        guard status.hasLeader else { return forwardRenewals(at: now + ForwardedRenewals.pause) }
        forwardedRenewals.follow(status.leader)
        while let (number, leases) = forwardedRenewals.next(now) {
            if status.leader == status.memberID {
                for renewal in forwardedRenewals.takeBatch(number) { renewHere(renewal) }
                continue
            }
            port.renew(leases, on: eventLoop).assumeIsolated().whenSuccess { [self] answers in
                for (renewal, answer) in zip(forwardedRenewals.takeBatch(number), answers) { finish(renewal, answer) }
                endBurst()
            }
        }
        if let due = forwardedRenewals.nextRequest { forwardRenewals(at: due) }
    }

    private func renewHere(_ renewal: ForwardedRenewals.Renewal) {
        submit(.renewLease(renewal.lease)) { [self] in finish(renewal, $0) }
    }

    private func finish(_ renewal: ForwardedRenewals.Renewal, _ answer: MemberAnswer) {
        guard case .refused(let error) = answer, error == .noLeader || error == .notLeader else {
            return renewal.completion(answer)
        }
        let now = eventLoop.now
        guard now < renewal.deadline else {
            return renewal.completion(.refused(port.published.status.hasLeader ? .timeout : .noLeader))
        }
        forwardedRenewals.retry(renewal, now: now)
        forwardRenewals(at: now + ForwardedRenewals.pause)
    }

    private func forwardRenewals(at time: NIODeadline) {
        if let timer = forwardedRenewals.timer, timer <= time { return }
        forwardedRenewals.timer = time
        eventLoop.assumeIsolated().scheduleTask(deadline: time) { [self] in
            guard forwardedRenewals.timer == time else { return }
            forwardedRenewals.timer = nil
            if !port.published.status.hasLeader {
                for renewal in forwardedRenewals.takeExpired(eventLoop.now) { renewal.completion(.refused(.noLeader)) }
            }
            endBurst()
        }
    }
}
