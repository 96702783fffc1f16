import Authentication
import Budget
import ClientAPI
import Host
import LinuxHost
import MVCC
import Member
import MemberControl
import NIOCore
import Polling
import Raft
import Records
import StateMachine
import Synchronization
import WAL

/// The thread that owns the member, and how the rest of the process talks to it.
final class MemberThread: MemberPort, Errand {
    let inbox = MemberInbox()
    let backgroundBudget: BackgroundBudget = BackgroundBudget()
    private let shared = SharedMember()
    private let current: Mutex<Published>
    private let mailboxes = Mutex<[LoopMailbox?]>([])
    private let pages: PageThread
    private let workers: WorkerThreads
    private let tokens: TokenKeeper
    private let onEvent: @Sendable (MemberEvent) -> Void
    private let onEnd: @Sendable (MemberFailure?) -> Void
    private let peers = Mutex<PeerFront?>(nil)
    /// The members that `peers` was told of.
    private let announced = Mutex<MembershipRecord?>(nil)
    private let acknowledgements: Mutex<AcknowledgementTimes> = Mutex(AcknowledgementTimes())
    /// Since when the present turn has been under way, or the thread has stood still.
    let turns = WorkProgress()
    private let electionTimeout: Instant.Span
    private let poller: HeartbeatPoller
    private let leaderContact: Mutex<LeaderContact> = Mutex(LeaderContact())
    private let silence: Mutex<PeerSilence> = Mutex(PeerSilence())
    private let lacksDirectory = Atomic(false)
    private let budget: MemoryBudget
    /// What `budget` is charged for the log in memory.
    private let chargedLogBytes = Atomic(0)

    /// `onEnd` is called once, on the member thread, when it stops: with the reason if it is a failure.
    init(
        first: Published, settings: MemberSettings, pages: PageThread, workers: WorkerThreads, tokens: TokenKeeper,
        budget: MemoryBudget, onEvent: @escaping @Sendable (MemberEvent) -> Void,
        onEnd: @escaping @Sendable (MemberFailure?) -> Void
    ) {
        current = Mutex(first)
        electionTimeout = settings.electionTimeout
        poller = HeartbeatPoller(heartbeatInterval: settings.heartbeatInterval, pulse: inbox.pulse)
        self.pages = pages
        self.workers = workers
        self.tokens = tokens
        self.budget = budget
        self.onEvent = onEvent
        self.onEnd = onEnd
    }

    /// Before the thread starts.
    func connect(_ link: PeerFront) { peers.withLock { $0 = link } }

    /// Loops are numbered by whoever makes them; answers name the number.
    func attach(_ mailbox: LoopMailbox, at index: Int) {
        mailboxes.withLock { boxes in
            while boxes.count <= index { boxes.append(nil) }
            boxes[index] = mailbox
        }
    }

    // MARK: from any thread

    var published: Published { current.withLock { $0 } }

    var now: Instant { SystemClock.now() }

    var stall: Instant.Span? {
        if hasLostDirectory { return turns.stall(at: SystemClock.now(), patience: .seconds(0)) ?? .seconds(0) }
        guard !turns.isAtRest, let taken = turns.stall(at: SystemClock.now(), patience: electionTimeout) else { return nil }
        // An only voter has nobody to hand its clients to, so a short election timeout is no reason to report a stall.
        return published.status.isOnlyVoter && taken < MemberThread.patienceAlone ? nil : taken
    }
    private static let patienceAlone = Instant.Span.seconds(1)

    var isComputing: Bool { poller.isComputing }

    var othersCanServe: Bool {
        let link: PeerFront? = peers.withLock { $0 }
        return leaderContact.withLock { $0 }.othersCanServe(
            published.status, stall: stall ?? .seconds(0), isComputing: isComputing, electionTimeout: electionTimeout,
            now: SystemClock.now()
        ) { link?.connectedSince($0) != nil }
    }

    func silentPeers(heartbeatInterval: Instant.Span) -> [MemberID] {
        let status: MemberStatus = published.status
        return silence.withLock { $0.silentPeers(status, heartbeatInterval: heartbeatInterval, now: SystemClock.now()) }
    }

    var hasLostDirectory: Bool { lacksDirectory.load(ordering: .relaxed) }

    /// To be told every now and then. While its directory is lost the member takes no requests, and soon no turns: whatever it acknowledged
    /// would be gone at the next start. Returns whether the loss, or its end, is news.
    func tell(directoryIsLost isLost: Bool) -> Bool {
        let isNews = lacksDirectory.exchange(isLost, ordering: .relaxed) != isLost
        if isLost, isNews {
            // Who saves the data now finds all of it in the page file. Nobody waits for the answer.
            inbox.add { $0.requests.append(ClientRequest(.commitPages, reply: ReplyAddress(loop: .max, request: 0))) }
        } else {
            inbox.standStill(isLost)
        }
        return isNews
    }

    func clusterHealth(_ assessment: MemberAssessment) -> (health: ClusterHealth, isKnown: Bool) {
        let link = peers.withLock { $0 }
        return assessment.cluster { link?.connectedSince($0) }
    }

    func post(_ requests: [ClientRequest]) {
        var arrived = Inbox()
        arrived.requests = requests
        _ = take(arrived)
    }

    /// How many were taken.
    func receive(_ messages: [Raft.Message]) -> Int {
        if messages.contains(where: { $0.kind == .appendResponse }) {
            let now = SystemClock.now()
            acknowledgements.withLock { times in for message in messages { times.record(message, now: now) } }
        }
        for message in messages where message.kind == .append || message.kind == .heartbeat {
            leaderContact.withLock { $0.record(message, now: SystemClock.now()) }
        }
        poller.heartbeats.received(messages, now: SystemClock.now())
        if let sender = messages.last?.from { silence.withLock { $0.heard(from: sender, now: SystemClock.now()) } }
        var arrived = Inbox()
        arrived.messages = messages
        return take(arrived)
    }

    func report(_ report: PeerReport) { inbox.add { $0.reports.append(report) } }
    func fail(_ reason: String) { inbox.fail(.store(reason)) }

    func askLeader(_ question: LeaderQuestion, on eventLoop: any EventLoop) -> EventLoopFuture<MemberAnswer> {
        guard let link = peers.withLock({ $0 }) else { return eventLoop.makeSucceededFuture(.refused(.noLeader)) }
        return link.askLeader(question, published.status, on: eventLoop)
    }

    func renew(_ leases: [Int64], on eventLoop: any EventLoop) -> EventLoopFuture<[MemberAnswer]> {
        guard let link = peers.withLock({ $0 }) else {
            return eventLoop.makeSucceededFuture(leases.map { _ in .refused(.noLeader) })
        }
        return link.renew(leases, published.status, on: eventLoop)
    }

    func background<Value: Sendable>(
        on eventLoop: any EventLoop, _ body: @escaping @Sendable () throws -> Value
    ) -> EventLoopFuture<Value> {
        workers.background.run(on: eventLoop, body)
    }

    var readQueues: ReadQueues { workers.readQueues }

    func read<Value: Sendable>(
        _ pool: ReadPool, on eventLoop: any EventLoop, _ body: @escaping @Sendable () throws -> Value
    ) -> EventLoopFuture<Value> {
        workers[pool].run(on: eventLoop, body)
    }

    // MARK: turns on the thread where their cause arrived

    /// Returns how many of the messages were taken.
    private func take(_ arrived: Inbox) -> Int {
        if tookBriefTurn(arrived) { return arrived.messages.count }
        let (taken, isUnattended) = inbox.withQueue { $0.addQuietly(arrived) }
        if isUnattended { findThread() }
        return taken
    }

    private func findThread() { if !Errands.offer(self, .waitingForDisk) { inbox.nudge() } }

    /// A brief turn, if `arrived` needs no other and nothing has come before it.
    private func tookBriefTurn(_ arrived: Inbox) -> Bool {
        guard arrived.isBrief, inbox.withQueue({ $0.beginDeputy() }) else { return false }
        let isTaken = standIn { member, now throws(MemberFailure) in
            guard inbox.withQueue({ $0.takeAsDeputy(at: now, if: \.isEmpty) }) != nil else { return nil }
            let output = try member.briefTurn(arrived, now: now)
            output?.carryOut(by: self)
            return output
        }
        if inbox.withQueue({ $0.endDeputy() }) { findThread() }
        return isTaken
    }

    /// A whole turn, if it is a light one, on a thread that has left its event loop.
    func runErrand() {
        guard inbox.withQueue({ $0.beginDeputy() }) else { return }
        let old = published
        let isTaken = standIn { member, now throws(MemberFailure) in
            let arrived = inbox.withQueue { queue in queue.takeAsDeputy(at: now) { !$0.isEmpty && member.isLight($0) } }
            guard let arrived else { return nil }
            defer { poller.heartbeats.end() }
            return try turn(member, arrived, now)
        }
        if inbox.withQueue({ $0.endDeputy() }) { if isTaken { findThread() } else { inbox.nudge() } }
        withExtendedLifetime(old) {}
    }

    /// Whether `body` took a turn.
    private func standIn(_ body: (Member, Instant) throws(MemberFailure) -> TurnOutput?) -> Bool {
        var isTaken = false
        do {
            try shared.takeIfFree { member throws(MemberFailure) in
                guard let output = try body(member, SystemClock.now()) else { return }
                if let wake = output.nextWake, inbox.withQueue({ $0.advanceWake(to: wake) }) { inbox.nudge() }
                isTaken = true
            }
        } catch {
            inbox.fail(error)
        }
        return isTaken
    }

    // MARK: the thread itself

    /// Runs turns until told to stop or the member fails.
    func run(_ opened: consuming OpenedMember) {
        do throws(MemberFailure) {
            let member = try Member(opened, now: SystemClock.now())
            member.backgroundBudget = backgroundBudget
            connectPeers(to: member)
            member.onEarlyOutput = { [unowned self] in $0.carryOut(by: self) }
            shared.begin(member)
            var nextWake: Instant? = SystemClock.now()
            while let arrived = try inbox.take(until: nextWake, turns) { nextWake = try takeTurn(arrived).nextWake }
            if !hasLostDirectory { try prepareToStop() }
            shared.end()
            try member.close()
            onEnd(nil)
        } catch {
            shared.end()
            onEnd(error)
        }
    }

    private func connectPeers(to member: Member) {
        guard let link = peers.withLock({ $0 }) else { preconditionFailure("the peers are connected before the member runs") }
        member.peers.send = { link.send($0) }
        member.peers.connectedSince = { link.connectedSince($0) }
        member.peers.connection = { link.connection(with: $0) }
        member.peers.comparesHistories = true
        member.peers.fenceSupport = { link.fenceSupport(of: $0) }
        member.peers.probe = { link.probe($0, timeout: $1) }
        member.peers.linkTimes = { link.linkTimes(to: $0) }
        member.peers.otherTrafficBytes = { [self] in clientBytes(except: link.network.eventLoop) &+ link.receivedStreamBytes }
        member.measureSyncs(with: SyncTiming(now: SystemClock.now) { [self] in acknowledgements.withLock { $0 } })
        member.noticeSuspends(with: SystemClock.suspendedTime)
        member.keepHeartbeats(with: poller.heartbeats) { [poller] in poller.schedulePoll(link) }
        update(published.status.membership)
    }

    private func clientBytes(except peerLoop: any EventLoop) -> UInt64 {
        mailboxes.withLock { $0 }.reduce(0) { sum, box in
            guard let loop = box?.eventLoop as? PollingEventLoop, loop !== peerLoop else { return sum }
            return sum &+ loop.trafficBytes
        }
    }

    /// Turns until the directory may be given to etcd.
    private func prepareToStop() throws(MemberFailure) {
        var deadline: Instant = SystemClock.now() + MemberSettings.stopPreparationLimit
        try shared.take { member in
            member.prepareToStop(now: SystemClock.now())
            deadline = deadline + member.stopAllowance
        }
        var nextWake: Instant? = SystemClock.now()
        while SystemClock.now() < deadline, let arrived = try inbox.take(until: min(nextWake ?? deadline, deadline), turns) {
            let output = try takeTurn(arrived)
            if output.isReadyToStop { return }
            nextWake = output.nextWake
        }
    }

    private func takeTurn(_ arrived: Inbox) throws(MemberFailure) -> TurnOutput {
        var old: Published?
        var output = TurnOutput()
        try shared.take { member throws(MemberFailure) in
            old = published
            // A deputy may have waited for the disk for long. The leader's words of that time spare an election.
            var arrived = arrived
            arrived.messages += inbox.withQueue { [arrived] in $0.takeMessages(beside: arrived) }
            output = try turn(member, arrived, SystemClock.now())
        }
        // The old state's last reference may go here, with nobody waiting for the member, and with it pages and nodes.
        withExtendedLifetime(old) {}
        old = nil
        poller.heartbeats.end()
        return output
    }

    /// A whole turn and all that it asks for, on the thread that has the member.
    private func turn(_ member: Member, _ arrived: Inbox, _ now: Instant) throws(MemberFailure) -> TurnOutput {
        turns.began(now)
        poller.turnBegins()
        let output = try member.turn(arrived, now: now)
        output.carryOut(by: self)
        budget.add(member.logBytes - chargedLogBytes.exchange(member.logBytes, ordering: .relaxed))
        turns.ended()
        return output
    }
}

/// What a turn asks for goes to other threads.
extension MemberThread: TurnExecutor {
    typealias Failure = Never

    func note(_ events: [TokenEvent]) { tokens.note(events, now: SystemClock.now()) }

    func publish(_ published: Published?, _ answers: [(ReplyAddress, MemberAnswer)]) {
        let hasNews: Bool =
            published.map { new in new.concernsWatchers(after: current.withLock { exchange(&$0, with: new) }) } ?? false
        guard hasNews || !answers.isEmpty else { return }
        let boxes = mailboxes.withLock { $0 }
        var byLoop = [[LoopMailbox.Answer]](repeating: [], count: boxes.count)
        for (address, answer) in answers where address.loop < boxes.count {
            byLoop[address.loop].append((address.request, answer))
        }
        for (index, box) in boxes.enumerated() { box?.deliver(byLoop[index], hasPublished: hasNews) }
    }

    func commit(_ group: CommitGroup) { pages.commit(group) }
    func install(_ snapshot: SnapshotInstallation) { pages.install(snapshot) }

    func prepare(_ segment: SegmentPreparation) {
        workers.background.submit { [inbox] isActive in
            guard isActive else { return }
            let prepared = try? segment.run()
            inbox.add { $0.segments.append(prepared) }
        }
    }

    func run(_ scrub: Scrub) {
        if let link = peers.withLock({ $0 }) { continueScrub(scrub, on: link.network.eventLoop) }
    }

    func send(_ snapshot: OutgoingSnapshot) { peers.withLock { $0 }?.send(snapshot) }

    func update(_ membership: MembershipRecord) {
        let isNews = announced.withLock { known in
            defer { known = membership }
            return known != membership
        }
        if isNews { peers.withLock { $0 }?.update(membership) }
    }

    func perform(_ call: MembershipCall) { peers.withLock { $0 }?.perform(call) }
    func askVersions(_ question: UInt64) { peers.withLock { $0 }?.askVersions(question, published.status.membership) }
    func queryDigests(_ query: DigestQuery) { peers.withLock { $0 }?.query(query, published) }
    func fetch(_ request: DatabaseRequest) { peers.withLock { $0 }?.fetch(request) }
    func note(_ event: MemberEvent) { onEvent(event) }
}
