import EtcdAPI
import Host
import MVCC
import Member
import PageStore
import Raft
import Records
import Simulation
import StateMachine

/// Told of everything a cluster does; what it throws ends the run.
public protocol ClusterObserver: AnyObject {
    /// A member's disk was lost.
    func wiped(_ member: SimulatedMember)
    func started(_ member: SimulatedMember, _ cluster: SimulatedCluster) throws
    /// An entry is about to be applied, in the middle of a turn.
    func applying(_ entry: Entry, _ member: SimulatedMember, _ cluster: SimulatedCluster)
    /// A leader begins to count its leases down, in the middle of a turn.
    func promotedLeases(_ cluster: SimulatedCluster)
    /// A leader extends its leases after a stall, in the middle of a turn.
    func extendedLeases(by span: Instant.Span)
    /// A message leaves, in the middle of a turn.
    func sent(_ message: Raft.Message, _ cluster: SimulatedCluster)
    func saw(_ event: MemberEvent, _ member: SimulatedMember, _ cluster: SimulatedCluster)
    /// After every turn whose outcome the member's clients can see.
    func published(_ member: SimulatedMember, _ cluster: SimulatedCluster) throws
    /// Before it starts again; the disk holds what is left.
    func ended(_ member: SimulatedMember, _ cluster: SimulatedCluster) throws
    func answered(_ reply: ReplyAddress, _ answer: MemberAnswer, _ member: SimulatedMember, _ cluster: SimulatedCluster) throws
}

/// A cluster of real members in virtual time. Everything follows from the options' seed and the calls made.
///
/// A turn happens at one moment; what it sends, publishes and answers leaves when the syncs before it are done. Groups for the page file
/// are carried out later, beside the turns.
public final class SimulatedCluster {
    public let options: ClusterOptions
    public internal(set) var now = Instant(nanoseconds: 10_000_000_000)
    public private(set) var members: [SimulatedMember] = []
    public let network: VirtualNetwork
    public weak var observer: (any ClusterObserver)?
    /// One line for each thing worth reading; nil costs nothing.
    public var trace: ((Instant, String) -> Void)?
    /// Mixed over everything that happens: equal digests mean equal runs.
    public private(set) var digest: UInt64 = 0xcbf2_9ce4_8422_2325
    public internal(set) var counts = ClusterCounts()
    var random: SeededRandom
    var queue = EventQueue<Event>()
    private var nextCall: UInt64 = 0
    var answers: [UInt64: MemberAnswer] = [:]
    /// Calls that other members made, by their number.
    var peerCalls: [UInt64: (MemberAnswer) -> Void] = [:]
    /// For the transit of the members' calls, so that they do not change the other draws.
    var callRandom: SeededRandom
    /// The share of the members' requests and responses that are slow, and the nanoseconds that each of those takes.
    public var slowCallPercent: Int = 0
    public var slowCallTime: ClosedRange<Int64> = 500_000_000...5_000_000_000
    /// Leaders have no routes for automatic promotion and restart permits.
    public var leadersActAsEtcd: Bool = false
    public var leadersLackSeatRoute: Bool = false
    /// Called when a member begins a restart that was requested.
    var onRestart: ((SimulatedMember) throws -> Void)?

    indirect enum Event {
        case deliver(Parcel)
        case turn(SimulatedMember, life: Int)
        case release(SimulatedMember, life: Int, TurnOutput)
        case pageJob(SimulatedMember, life: Int)
        case call(() throws -> Void)
    }

    /// Founds the cluster and starts its members.
    public init(_ options: ClusterOptions, started: Bool = true) throws {
        self.options = options
        random = SeededRandom(seed: options.seed)
        callRandom = SeededRandom(seed: options.seed ^ 0x6361_6c6c_7300_0000)
        network = VirtualNetwork(seed: options.seed ^ 0x6e65_7477_6f72_6b00)
        let ids = (1...options.founders).map { MemberID($0) }
        let records = ids.map(options.record)
        for id in ids { addMember(id, initialMembers: records) }
        if started { for id in ids { try start(id) } }
    }

    // MARK: members

    public func member(_ id: MemberID) -> SimulatedMember {
        guard let found = members.first(where: { $0.id == id }) else { preconditionFailure("there is no member \(id)") }
        return found
    }

    /// A machine that lost everything it had.
    func wipe(_ id: MemberID) throws {
        if member(id).isRunning { try stop(id, .kept) }
        member(id).disk = FaultyDisk(sparesReads: true)
        member(id).hasDamagedPageFile = false
        observer?.wiped(member(id))
    }

    /// The same, but it will join again under its old ID, as with `--initial-cluster-state existing`.
    func empty(_ id: MemberID) throws {
        let peers: [MemberRecord]? = members.compactMap(\.published?.status).max { $0.appliedIndex < $1.appliedIndex }?.membership
            .members
        try wipe(id)
        member(id).initialMembers = []
        member(id).formerPeers = options.bug == .emptyComeback ? nil : peers
    }

    func runningMember(_ id: MemberID) -> SimulatedMember? { members.first { $0.id == id && $0.isRunning } }

    /// A machine with an empty disk, to be started as a member that joins.
    @discardableResult
    public func addMember(_ id: MemberID, initialMembers: [MemberRecord] = []) -> SimulatedMember {
        let clock = MemberClock(now: now, reading: now + .milliseconds(Int64.random(in: 0...100_000, using: &random)))
        let member = SimulatedMember(id, initialMembers: initialMembers, clock: clock)
        if options.mixesRules {
            member.rules = { [options] in PeerRules.allCases[Int(options.salt(id, life: $0) % UInt64(PeerRules.allCases.count))] }
        }
        members.append(member)
        return member
    }

    /// Running members that believe to lead, the newest term first.
    public var leaders: [SimulatedMember] {
        members.filter { $0.published?.status.role == .leader }.sorted {
            ($0.published?.status.term ?? 0) > ($1.published?.status.term ?? 0)
        }
    }

    var pageFileOptions: PageFileOptions {
        var file = PageFileOptions()
        file.access = .read
        file.pageSize = options.pageSize
        file.growthStep = 64 << 10
        return file
    }

    /// Starts the member's process. A start that fails is recorded in ``SimulatedMember/failure``.
    public func start(_ id: MemberID) throws {
        let member = member(id)
        guard member.process == nil, member.recovery == nil, !member.isAwaitingReplacement else { return }
        let failures = member.disk.injectedFailures
        guard let failure = try open(member) else { return }
        try died(member, "\(failure)", failures: failures)
        if member.failure != nil, member.hasUnit || failure.isPageFileDamage && member.hasDamagedPageFile {
            try recover(member, from: nil)
        }
    }

    /// Opens the data directory, and runs the member unless that fails.
    func open(_ member: SimulatedMember) throws -> MemberFailure? {
        let id = member.id
        member.life += 1
        member.isVerified = false
        member.failure = nil
        let failures = member.disk.injectedFailures
        let salt = options.bug == .repeatedRequestIDs ? 0 : options.salt(id, life: member.life)
        do {
            var settings = options.settings(id)
            settings.claimsLockKeys = member.claimsLockKeys
            member.adjustSettings(&settings)
            var opening = MemberOpening(
                settings: settings, disk: disk(of: member), directory: DataDirectory("/data"),
                initialMembers: member.initialMembers, salt: salt)
            opening.recordedIdentity = member.recorded?.identity
            opening.formerPeers = member.formerPeers
            opening.segmentSize = options.segmentSize
            opening.pageFileOptions = pageFileOptions
            let opened = try member.disk.failingReads { () throws(MemberFailure) -> OpenedMember in try opening.open() }
            member.notices = opened.notices
            let first = opened.firstPublished
            let committer = PageCommitter(opened.pageFile)
            let machines = opened.opening
            let value = try Member(opened, now: member.clock.reading(now))
            let process = MemberProcess(
                value, machines, committer: committer, transport: SimulatedTransport(self, member), first: first, now: now,
                requestIDs: RequestIDs(memberID: id, salt: salt, lane: 1), failures: failures)
            value.peers.send = { [unowned self, unowned member, unowned process] in sendEarly($0, member, process) }
            value.onApplying = { [unowned self, unowned member, unowned process] in
                process.applyTime = member.applyDelay
                observer?.applying($0, member, self)
            }
            value.onLeasesExtended = { [unowned self] in observer?.extendedLeases(by: $0) }
            keepHeartbeats(of: member, process)
            value.onLeasesPromoted = { [unowned self] in observer?.promotedLeases(self) }
            value.peers.connection = { [unowned process] in process.transport.activity[$0]?.connection }
            value.peers.connectedSince = { [unowned process] in process.transport.activity[$0]?.since }
            value.peers.fenceSupport = { [unowned process] in process.transport.activity[$0]?.fenceSupport ?? FenceSupport() }
            value.peers.comparesHistories = process.transport.rules == .current
            value.peers.probe = { [unowned process] in process.transport.probe($0, timeout: $1) }
            value.peers.linkTimes = { [unowned process] in process.transport.activity[$0]?.times ?? LinkTimes() }
            value.peers.otherTrafficBytes = { [unowned member] in member.clientBytes }
            value.onEarlyOutput = { [unowned member, unowned process] in
                let hasWritten = member.disk.operationCount > process.operationsBeforeTurn
                process.earlyOutputs.append(($0, process.member.storeIndex, hasWritten))
            }
            value.noticeSuspends { [unowned member] in member.clock.suspendedTime }
            value.measureSyncs(with: syncTiming(of: member, process))
            member.process = process
            member.isSilent = false
            process.transport.update(first.status.membership)
        } catch {
            return error
        }
        counts.starts += 1
        note(.start, id, UInt64(member.life))
        say { "m\(id) starts, life \(member.life): \(member.notices)" }
        try observer?.started(member, self)
        scheduleTurn(member, at: now)
        return nil
    }

    /// The power fails, or only the process dies (`kept`).
    public func stop(_ id: MemberID, _ unsynced: UnsyncedWrites = .kept) throws {
        let member = member(id)
        member.isSilent = unsynced != .kept
        member.process?.transport.host.exit()
        member.process = nil
        member.crashOnDiskFault = nil
        member.effectsLeft = nil
        member.pausedUntil = now
        member.disk.clearFaults()
        member.disk.crash(unsynced, choosing: &random)
        counts.stops += 1
        note(.stop, id, 0)
        say { "m\(id) stops; of unsynced writes \(unsynced)" }
        try observer?.ended(member, self)
    }

    /// Ends a process that cannot go on. That is a violation unless its disk was told to fail.
    func died(_ member: SimulatedMember, _ reason: String, failures: Int, cause: MemberFailure? = nil) throws {
        if let unsynced = member.crashOnDiskFault, member.disk.injectedFailures > failures {
            say { "m\(member.id) loses power: \(reason)" }
            return try stop(member.id, unsynced)
        }
        guard member.disk.injectedFailures > failures || member.isExpectedToFail else {
            throw Violation("member-failed", "m\(member.id) with a healthy disk: \(reason)")
        }
        member.failure = reason
        say { "m\(member.id) gives up: \(reason)" }
        // Only the process ends over its disk. The machine goes on, and with it what the kernel has in memory.
        try stop(member.id, .kept)
        guard let cause, member.hasUnit || cause.isPageFileDamage && member.hasDamagedPageFile else { return }
        try recover(member, from: cause)
    }

    // MARK: time

    public func run(for span: Instant.Span) throws { try run(until: now + span) }

    public func run(until end: Instant) throws {
        while let time = queue.nextTime, time <= end { try step() }
        now = max(now, end)
    }

    /// Runs until the condition holds; false when it does not within the time.
    @discardableResult
    public func run(within span: Instant.Span, until isReached: (SimulatedCluster) -> Bool) throws -> Bool {
        let end = now + span
        while !isReached(self) {
            guard let time = queue.nextTime, time <= end else {
                now = max(now, end)
                return isReached(self)
            }
            try step()
        }
        return true
    }

    /// Calls `body` at a time to come.
    public func schedule(at time: Instant, _ body: @escaping () throws -> Void) {
        queue.schedule(.call(body), at: max(now, time))
    }
    public func schedule(after span: Instant.Span, _ body: @escaping () throws -> Void) { schedule(at: now + span, body) }

    private func step() throws {
        guard let time = queue.nextTime, let event = queue.pop() else { return }
        now = max(now, time)
        counts.events += 1
        switch event {
        case .call(let body): try body()
        case .deliver(let parcel): try deliver(parcel)
        case .turn(let member, let life): try takeTurn(member, life)
        case .release(let member, let life, let output): try release(output, member, life)
        case .pageJob(let member, let life): try doPageJob(member, life)
        }
    }

    // MARK: messages and requests

    /// Hands a request to a member; its answer is told to the observer, and kept for ``answer(_:)``.
    @discardableResult
    public func call(_ command: MemberCommand, on id: MemberID, origin: ProposalOrigin = ProposalOrigin()) -> UInt64 {
        nextCall += 1
        guard let process = member(id).process, process.stopDeadline == nil else { return nextCall }
        process.inbox.requests.append(
            ClientRequest(command, reply: ReplyAddress(loop: Int(truncatingIfNeeded: id), request: nextCall), origin: origin))
        scheduleTurn(member(id), at: now)
        return nextCall
    }

    /// Puts a request through the log by way of a member.
    @discardableResult
    public func propose(
        _ request: InternalRaftRequest.Request, on id: MemberID, afterCompaction: Bool = false
    ) -> (call: UInt64, requestID: UInt64) {
        propose(request, on: id, by: .nobody, afterCompaction: afterCompaction)
    }

    func propose(
        _ request: InternalRaftRequest.Request, on id: MemberID, by caller: SimulatedCaller, afterCompaction: Bool,
        awaitsOutcome: Bool = false
    ) -> (call: UInt64, requestID: UInt64) {
        let requestID = member(id).process?.requestIDs.next() ?? 0
        let caller = SeededBug.caller(caller, of: request, options.bug, member(id).published?.status.authentication)
        let header = RequestHeader(id: requestID, username: caller.user, authRevision: caller.authRevision)
        let payload = InternalRaftRequest(header: header, request: request).encoded()
        var origin = ProposalOrigin()
        origin.isResendable = true
        origin.awaitsOutcome = awaitsOutcome
        origin.quotaCost = Quota.cost(ofPutsIn: request)
        return (
            call(.propose(payload: payload, id: requestID, afterCompaction: afterCompaction), on: id, origin: origin), requestID
        )
    }

    public func answer(_ call: UInt64) -> MemberAnswer? { answers[call] }

    // MARK: what is left of a run

    enum Happening: UInt64 { case start = 1, stop, published, message, answer }

    func note(_ what: Happening, _ member: MemberID, _ value: UInt64) {
        for word in [what.rawValue, member, value, now.nanoseconds] { digest = (digest ^ word) &* 0x0000_0100_0000_01b3 }
    }

    func say(_ text: () -> String) { if let trace { trace(now, text()) } }
}
