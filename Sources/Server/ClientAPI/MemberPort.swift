import Activity
import Budget
import EtcdAPI
import GRPC
import HTTP
import Host
import MVCC
import Member
import NIOCore
import Raft
import Tenants

/// What event loops know of the member thread.
public protocol MemberPort: AnyObject, Sendable {
    /// The newest published state; from any thread.
    var published: Published { get }
    /// The member's monotonic clock.
    var now: Instant { get }
    /// Hands requests over, many at a time; answers come back to the loop each names.
    func post(_ requests: [ClientRequest])
    /// How long the member has been at one turn, once that is longer than an election timeout: its disk hangs, and in a cluster
    /// another leader may have been elected meanwhile. nil while it makes progress.
    var stall: Instant.Span? { get }
    /// The stall is one large request that makes progress, and not a hung disk.
    var isComputing: Bool { get }
    /// The other members serve without this one, so that a client which it refuses can turn to them.
    var othersCanServe: Bool { get }
    /// The data directory was deleted or replaced under the member, which stands still therefore.
    var hasLostDirectory: Bool { get }
    /// Puts a question to the member that leads, which is another one; the answer comes back to the loop it was asked from.
    func askLeader(_ question: LeaderQuestion, on eventLoop: any EventLoop) -> EventLoopFuture<MemberAnswer>
    /// Asks it to renew leases; as many answers come back.
    func renew(_ leases: [Int64], on eventLoop: any EventLoop) -> EventLoopFuture<[MemberAnswer]>
    /// Reads pages that may have to come from the disk on another thread. The result is delivered on `eventLoop`.
    func read<Value: Sendable>(
        _ pool: ReadPool, on eventLoop: any EventLoop, _ body: @escaping @Sendable () throws -> Value
    ) -> EventLoopFuture<Value>
    var readQueues: ReadQueues { get }
    var backgroundBudget: BackgroundBudget { get }
    /// For the thread of a pool: runs one step of awaited background work, and sleeps for the pause after it.
    func yielding<Value>(_ step: () throws -> Value) rethrows -> Value
    /// Computes the hash that `start` returns, within the background budget.
    func hash<Hashing: IncrementalHash>(
        _ priority: BackgroundBudget.Priority, on eventLoop: any EventLoop, _ start: @escaping @Sendable () throws -> Hashing
    ) -> EventLoopFuture<Hashing.Hashes>
    /// A store error met while reading: final for the member.
    func fail(_ reason: String)
}

/// One event loop's side of the conversation with the member: numbers its requests, gathers those of a burst into one hand-over,
/// and keeps what to do with each answer. Confined to the loop.
public final class LoopMember {
    public typealias Completion = (MemberAnswer) -> Void

    private struct Pending {
        let completion: Completion
        var isRead = false
        /// See `ProposalOrigin.awaitsOutcome`.
        var awaitsOutcome: Bool = false
        /// Set if it arrived during a stall.
        var arrival: NIODeadline?
        var stream: GRPCStream?
        /// Of a proposal that is withdrawn if its call ends.
        var proposalID: UInt64?
        var notes: CallNotes?
        var charge: (account: ClientAccount, bytes: Int)?

        func complete(_ answer: MemberAnswer) {
            if let charge {
                charge.account.add(-charge.bytes)
                charge.account.pendingBytes -= charge.bytes
            }
            notes?.settle(answer)
            completion(answer)
        }
    }

    /// What a waiting request takes beside its payload.
    private static let requestOverhead = 512

    public let index: Int
    public let port: any MemberPort
    let eventLoop: any EventLoop
    private var outbox: [ClientRequest] = []
    /// Requests of this burst that a stalled member would keep waiting.
    private var refused: [Completion] = []
    /// Requests that wait for a stall to end. The member has not got them, so they can still be refused or dropped.
    private var held: [ClientRequest] = []
    private var heldTimer: DelayedCall?
    /// The stall has outlasted the request timeout.
    private var isLongStall: Bool = false
    private var completions: [UInt64: Pending] = [:]
    let reads: FairLimiter
    let cacheMisses: FairLimiter
    let inlineReads: InlineReads
    private var nextNumber: UInt64 = 0
    private var ids: RequestIDs
    var forwardedRenewals = ForwardedRenewals()
    /// nil where nobody calls: then nobody has to be identified.
    let identification: CallerIdentification?
    /// For the background budget, which learns of writes from the member.
    private var readsInBurst: Int = 0
    /// nil where no client calls.
    public var limits: LimitEnforcer?
    /// `--max-request-bytes`: what is longer does not enter the log.
    public var longestProposal = Int.max
    /// Nanoseconds after a call's start from which the member reports where its proposal's time went; nil for never.
    public var timingDelay: UInt64?
    private var burst: (published: Published, reader: Reader)?

    /// - Parameter salt: drawn at the start, so that request ids differ from those of an earlier run.
    public init(
        index: Int, port: any MemberPort, eventLoop: any EventLoop, salt: UInt64,
        identification: CallerIdentification? = nil
    ) {
        self.identification = identification
        self.index = index
        self.eventLoop = eventLoop
        self.port = port
        reads = FairLimiter(port.readQueues.bulk, on: eventLoop)
        cacheMisses = FairLimiter(port.readQueues.cacheMisses, on: eventLoop)
        inlineReads = InlineReads(on: eventLoop)
        ids = RequestIDs(memberID: port.published.status.memberID, salt: salt, lane: UInt64(index) + 1)
    }

    public func nextRequestID() -> UInt64 { ids.next() }

    /// A stalled member gets no more requests: what was never proposed is certain not to happen, so the client may ask elsewhere.
    /// Where no other member can serve, the request waits instead.
    public func submit(_ command: MemberCommand, _ completion: @escaping Completion) { submit(command, for: nil, completion) }

    /// `stream`: the call whose connection is charged with `bytes` until the answer.
    func submit(
        _ command: MemberCommand, for stream: GRPCStream?, holding bytes: Int = 0, origin: ProposalOrigin = ProposalOrigin(),
        _ completion: @escaping Completion
    ) {
        eventLoop.assertInEventLoop()
        let isStalled: Bool = port.stall != nil
        if isStalled, port.refusesDuringStall { return refused.append(completion) }
        var (pending, origin) = (Pending(completion: completion), origin)
        if case .readIndex = command { pending.isRead = true }
        pending.awaitsOutcome = origin.awaitsOutcome
        if let stream, let account = stream.connection?.account {
            guard account.charge(bytes + Self.requestOverhead, for: "waiting requests") else {
                return completion(.refused(.tooManyRequests))
            }
            account.pendingBytes += bytes + Self.requestOverhead
            pending.charge = (account, bytes + Self.requestOverhead)
            pending.stream = stream
            stream.summary.times.resumed = .max
            if case .propose(_, let id, _) = command {
                let notes = stream.existingNotes
                (pending.proposalID, pending.notes) = (id, notes)
                notes?.isPending = true
                origin.isResendable = true
                origin.timedAfter = timingDelay.map { Instant(nanoseconds: stream.startedAt &+ (notes?.trace == nil ? $0 : 0)) }
            }
        }
        nextNumber &+= 1
        if isStalled || !held.isEmpty { pending.arrival = eventLoop.now }
        completions[nextNumber] = pending
        let request: ClientRequest = ClientRequest(command, reply: ReplyAddress(loop: index, request: nextNumber), origin: origin)
        guard pending.arrival != nil else { return outbox.append(request) }
        // The member has to find a renewal before it expires leases. During a long stall, nothing would bound its queue.
        if case .renewLease = command, !isLongStall { outbox.append(request) } else { held.append(request) }
    }

    private func releaseHeld() {
        let isStalled: Bool = port.stall != nil
        guard !isStalled || port.refusesDuringStall else {
            guard heldTimer == nil else { return }
            heldTimer = DelayedCall(eventLoop, .milliseconds(10)) { [weak self] in
                self?.heldTimer = nil
                self?.endBurst()
            }
            return
        }
        for request in exchange(&held, with: []) {
            guard let pending = completions[request.reply.request] else { continue }
            if isStalled || pending.stream?.isOpen == false {
                completions[request.reply.request] = nil
                refused.append(pending.complete)
            } else {
                completions[request.reply.request]?.arrival = nil
                outbox.append(request)
            }
        }
    }

    /// To be called from time to time: drops the queued proposals of calls that have ended.
    public func withdrawAbandonedProposals() {
        var ids: Set<UInt64> = []
        for pending in completions.values {
            if let id = pending.proposalID, pending.stream?.isOpen == false { ids.insert(id) }
        }
        guard !ids.isEmpty else { return }
        submit(.withdraw(ids)) { _ in }
        endBurst()
    }

    /// `done` is called on the loop.
    func hash<Hashing: IncrementalHash>(
        _ priority: BackgroundBudget.Priority, _ start: @escaping @Sendable () throws -> Hashing,
        done: @escaping (Result<Hashing.Hashes, any Error>) -> Void
    ) {
        port.hash(priority, on: eventLoop, start).assumeIsolated().whenComplete { [self] result in
            done(result)
            endBurst()
        }
    }

    func hash(
        _ view: ReadView, at revision: Int64, _ priority: BackgroundBudget.Priority,
        done: @escaping (Result<KeyValueHash, any Error>) -> Void
    ) {
        hash(priority, { try KeyValueHashing(view, at: revision) }, done: { done($0.map(\.keys)) })
    }

    /// Asks this member, and the one that leads when it is another: until there is an answer, or for as long as a request may take.
    public func submitToLeader(
        _ question: LeaderQuestion, until deadline: NIODeadline = .now() + .seconds(7), _ completion: @escaping Completion
    ) {
        submit(question.command) { [self] answer in
            guard case .refused(let error) = answer, error == .notLeader || error == .noLeader else { return completion(answer) }
            port.askLeader(question, on: eventLoop).assumeIsolated().whenSuccess { [self] answer in
                if case .refused(.noLeader) = answer {
                    if NIODeadline.now() < deadline {
                        submitToLeader(question, until: deadline, completion)
                    } else {
                        completion(.refused(port.published.status.hasLeader ? .timeout : .noLeader))
                    }
                } else {
                    completion(answer)
                }
                endBurst()
            }
        }
    }

    /// Hands over what the burst gathered, and lets its view go.
    public func endBurst() {
        burst = nil
        if readsInBurst > 0 { port.backgroundBudget.recordRequests(exchange(&readsInBurst, with: 0)) }
        forwardRenewals()
        if !held.isEmpty { releaseHeld() }
        if !outbox.isEmpty {
            port.post(outbox)
            outbox.removeAll(keepingCapacity: true)
        }
        while !refused.isEmpty {
            let turnedAway = refused
            refused.removeAll()
            for completion in turnedAway { completion(.refused(.noLeader)) }
        }
    }

    public func deliver(_ answers: [(request: UInt64, answer: MemberAnswer)]) {
        leaveOldState()
        let now = answers.isEmpty ? 0 : eventLoop.now.uptimeNanoseconds
        var awaited: [UInt64] = []
        for item in answers {
            if case .times(let times) = item.answer {
                completions[item.request]?.stream?.madeNotes.record(times)
            } else if case .lost(let id) = item.answer {
                // Otherwise it is withdrawn with the other abandoned proposals.
                if completions[item.request]?.stream?.isOpen == true { awaited.append(id) }
            } else if case .inDoubt = item.answer {
                completions[item.request]?.completion(item.answer)
            } else if let pending = completions.removeValue(forKey: item.request) {
                pending.stream?.summary.times.resumed = now
                pending.complete(item.answer)
            }
        }
        if !awaited.isEmpty { submit(.resend(awaited)) { _ in } }
    }

    /// To be called from time to time: answers requests that a stalled member has taken and cannot answer itself. Reads are refused
    /// at once if others can serve; a write may still happen, so its client waits as long as it would have, `requestTimeout`.
    public func lookForStall(requestTimeout: Instant.Span) {
        // The leader that they were sent to may have been replaced.
        if !forwardedRenewals.isIdle { endBurst() }
        let stall: Instant.Span? = port.stall
        isLongStall = stall.map { $0 > requestTimeout } ?? false
        guard stall != nil else { return }
        let (refusesReads, now): (Bool, NIODeadline) = (port.refusesDuringStall, eventLoop.now)
        for number in completions.keys.sorted() {
            guard let waiting = completions[number] else { continue }
            let isRefused: Bool = waiting.isRead && refusesReads
            guard isRefused || waiting.arrival.map({ (now - $0).nanoseconds > requestTimeout.nanoseconds }) ?? isLongStall else {
                continue
            }
            if waiting.awaitsOutcome, waiting.arrival == nil {
                waiting.completion(.inDoubt(.timeout))
            } else {
                completions[number] = nil
                waiting.complete(.refused(isRefused ? .noLeader : .timeout))
            }
        }
        held.removeAll { completions[$0.reply.request] == nil }
        endBurst()
    }

    /// What is read from here on is no older than what is published now. A burst may have begun before a request of it was sent, and before a
    /// write was acknowledged that the request has to see.
    func leaveOldState() {
        if let held = burst?.published, held !== port.published { burst = nil }
    }

    /// The member's state. Once it was read from, it stays the same until ``leaveOldState()`` or the end of the burst.
    public var published: Published {
        if let burst { return burst.published }
        return port.published
    }

    /// Lends a reader of ``published``. Its page cursor lives through the burst, so that neighbouring reads are cheap.
    /// What the member reads for itself is no request.
    public func withReader<R>(forClient: Bool = true, _ body: (inout Reader, Published) throws -> R) throws -> R {
        if forClient { readsInBurst += 1 }
        // Not lent in place: an answer from within `body` may close its connection, which ends the burst.
        var lent = try burst.take() ?? beginBurst()
        defer { burst = lent }
        return try body(&lent.reader, lent.published)
    }

    private func beginBurst() throws -> (published: Published, reader: Reader) {
        let published = port.published
        return (published, try published.view.reader())
    }
}

extension MemberPort {
    /// A lost directory is not worth waiting for.
    var refusesDuringStall: Bool { hasLostDirectory || othersCanServe }

    /// For people; nil while the member makes progress.
    var whyItStandsStill: String? {
        guard let stall else { return nil }
        return hasLostDirectory
            ? StatusResponse.lostDirectoryPrefix + "it was deleted or replaced while in use"
            : stallReason + " for \(stall.nanoseconds / 1_000_000) ms"
    }

    var stallReason: String { StatusResponse.stalledPrefix + (isComputing ? "applying a large request" : "waiting for the disk") }
}
