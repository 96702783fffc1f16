import Admission
import ClientAPI
import Configuration
import EtcdAPI
import HTTP
import Host
import LinuxHost
import MVCC
import Member
import MemberControl
import NIOCore
import PageStore
import PeerTransport
import Raft
import Records
import StateMachine
import Synchronization
import Telemetry
import WAL

/// Everything that faces the other members: the transport, the peer port, and what the member asks of the others.
///
/// etcd up to 3.5 answers clients on the peer port too, and some guides list members there; so does this.
final class PeerFront: Sendable {
    let network: PeerNetwork
    private let transport: PeerTransport
    private let server: HTTPServer
    private let endpoints = Mutex<[ServerEndpoint]>([])
    private let member: MemberThread
    private let memberID: MemberID
    private let questions: LeaderQuestions
    private let hashes: HashRounds
    private let log: Log
    private let configuration: MemberConfiguration
    private let clusterID: UInt64
    private let identity: [HTTPField]
    private let files: PageFileReplacement
    /// The daemon's own link to the member, on the peers' event loop.
    private let link: NIOLoopBound<LoopMember>
    let restarts: NIOLoopBound<RestartService>
    let rebuilds: RebuildService

    init(
        _ configuration: MemberConfiguration, _ log: Log, _ network: PeerNetwork, _ member: MemberThread, _ serving: Serving,
        _ opening: StateMachineOpening, _ tls: MemberTLS,
        _ sockets: MemberSockets, _ ending: MemberEnding, _ sharing: SharingShell?, _ pod: PodShell?, remotes: [MemberRecord]
    ) throws {
        self.network = network
        self.member = member
        memberID = serving.settings.memberID
        questions = LeaderQuestions(network, serving.settings)
        hashes = HashRounds(network, member, memberID: memberID, clusterID: serving.settings.clusterID)
        self.log = log
        self.configuration = configuration
        clusterID = serving.settings.clusterID
        identity = CoordinationService.identity(serving.settings)
        files = opening.replacement
        var settings = PeerSettings(
            localID: memberID, clusterID: serving.settings.clusterID,
            advertisedURLs: configuration.initialAdvertisePeerURLs.map(\.description),
            serverVersion: serving.settings.behavesAs)
        settings.minimumClusterVersion = ClusterVersion(3, serving.settings.behavesAs.minor - 1)
        settings.readTimeout = configuration.raftReadTimeout
        settings.writeTimeout = configuration.raftWriteTimeout
        let megabytes = Int(clamping: min(configuration.snapshotSendMegabytes, 1 << 30))
        if megabytes > 0 { settings.snapshotBytesPerSecond = megabytes << 20 }
        let transport = PeerTransport(
            settings, eventLoop: network.eventLoop, client: network.client, pool: .background,
            snapshots: SnapshotDirectory(opening.disk, path: opening.directory.snapshotPath),
            metrics: serving.metrics.network, log: log, sink: PeerReceiver(member))
        self.transport = transport
        for remote in remotes { transport.addRemote(PeerMember(id: remote.id, urls: remote.peerURLs)) }
        var options = serving.server
        options.budget = .unlimited
        // Each member reports its own certificates.
        options.onIdentified = nil
        options.http1.maximumBodyBytes = PeerRouter.maximumPageBytes
        let made = network.eventLoop.makePromise(of: (NIOLoopBound<LoopMember>, NIOLoopBound<RestartService>).self)
        let rebuilds = RebuildService(
            configuration: configuration, ending: ending, member: member, network: network,
            audit: serving.activity.audit)
        self.rebuilds = rebuilds
        let index = 2 * MemberDaemon.loopCount
        server = try HTTPServer.make(group: network.group, configuration: options) { [hashes] loop in
            var application: ServerApplication = LoopServices(
                loop: loop, index: index, shard: MemberDaemon.loopCount, member: member, serving: serving, listener: .peer
            ) { link, common in
                let restarts = RestartService(
                    name: configuration.name, ending, serving.activity.audit, log, member, link, network, serving.settings)
                made.succeed((NIOLoopBound(link, eventLoop: loop.eventLoop), NIOLoopBound(restarts, eventLoop: loop.eventLoop)))
                return PeerRoutes(
                    link, serving.settings, transport, network, hashes, restarts, rebuilds, sharing, pod, common: common)
            }.application
            application.restricted = PeerPortGuard.RemovedHosts()
            return application
        }.wait()
        (link, restarts) = try made.futureResult.wait()
        for socket in sockets.of(.peer) {
            let endpoint = try server.listen(on: .descriptor(socket.descriptor), socket.options(tls)).wait()
            endpoints.withLock { $0.append(endpoint) }
        }
        member.connect(self)
    }

    // MARK: from the member thread, without blocking

    func send(_ messages: [Raft.Message]) { transport.send(messages) }

    func send(_ snapshot: OutgoingSnapshot) {
        transport.sendSnapshot(snapshot.message, database: OutgoingDatabase(snapshot.pages, member))
    }

    func connectedSince(_ member: MemberID) -> Instant? { transport.activeSince(member) }
    func connection(with member: MemberID) -> UInt64? { transport.connection(with: member) }
    func fenceSupport(of member: MemberID) -> FenceSupport { transport.fenceSupport(of: member) }
    func probe(_ members: [MemberID], timeout: Instant.Span) { transport.probe(members, timeout: timeout) }
    func linkTimes(to member: MemberID) -> LinkTimes { transport.linkTimes(to: member) }
    var receivedStreamBytes: UInt64 { transport.receivedStreamBytes }

    func update(_ membership: MembershipRecord) {
        // A member that has just joined knows nobody yet, and answers those that its transport was told of.
        guard !membership.members.isEmpty else { return }
        transport.update(members: configuration.peers(in: membership), removed: Set(membership.removed))
    }

    func perform(_ call: MembershipCall) {
        network.eventLoop.execute { [self] in
            let respond: LoopMember.Completion = { [member] in
                member.report(.response(to: call, $0, unixSeconds: UInt64(clamping: SystemClock.wallSeconds())))
            }
            func request(_ method: String, _ path: String, at other: MemberRecord) {
                network.request(method, path, to: other, identity, timeout: .seconds(4)).assumeIsolated().whenComplete {
                    respond((try? $0.get()).map(CoordinationService.answer) ?? .refused(.timeout))
                }
            }
            switch call.request {
            case .local(let command): link.value.submit(command, respond)
            case .leader(let question): link.value.submitToLeader(question, until: .now(), respond)
            case .validateConfiguration: restarts.value.validateForRestart(respond)
            case .history(let other, let own): network.history(of: other, own, cluster: clusterID, respond)
            case .drain(let other): request("POST", CoordinationService.drainPath, at: other)
            case .defragmentationTurn(let other): request("GET", CoordinationService.defragmentationPath, at: other)
            case .headroom(let other): request("GET", CoordinationService.headroomPath, at: other)
            }
            link.value.endBurst()
        }
    }

    /// Bypasses authentication, like the control socket. `done` is not called if the member stops meanwhile.
    func submit(_ command: MemberCommand, _ done: @escaping @Sendable (MemberAnswer) -> Void) {
        network.eventLoop.execute { [link] in
            link.value.submit(command, done)
            link.value.endBurst()
        }
    }

    func propose(_ request: InternalRaftRequest.Request, _ done: @escaping @Sendable (MemberAnswer) -> Void) {
        network.eventLoop.execute { [link] in
            link.value.proposeAsMember(request, done)
            link.value.endBurst()
        }
    }

    func askVersions(_ question: UInt64, _ membership: MembershipRecord) {
        let others = membership.members.filter { $0.id != memberID }
        let eventLoop = network.eventLoop
        let answers = others.map { other in
            network.version(of: other).map { (other.id, $0 as PeerVersions?) }
                .flatMapErrorThrowing { _ in (other.id, nil) }
        }
        EventLoopFuture.whenAllSucceed(answers, on: eventLoop).whenSuccess { [member] answers in
            var known: [MemberID: PeerVersions] = [:]
            for (id, versions) in answers { known[id] = versions }
            member.report(.versions(question: question, known))
        }
    }

    func query(_ query: DigestQuery, _ published: Published) {
        hashes.query(query, published) { [member] id, result in
            switch result {
            case .success(let response): member.report(.digest(round: query.round, from: id, response))
            case .failure(let error as StoreError): member.fail("the data cannot be read: \(error)")
            case .failure(let error): member.report(.digest(round: query.round, from: id, .unreachable(reason: "\(error)")))
            }
        }
    }

    /// On a thread of its own, as it may take minutes.
    func fetch(_ request: DatabaseRequest) {
        let fetch = DatabaseFetch(request: request, configuration: configuration, clusterID: clusterID, files: files)
        DaemonThread.start("repair") { [member] in
            member.report(.database(request.number, Result { () throws(RepairProblem) in try fetch.run() }))
        }.detach()
    }

    func askLeader(
        _ question: LeaderQuestion, _ status: MemberStatus, on eventLoop: any EventLoop
    ) -> EventLoopFuture<MemberAnswer> {
        guard question == .clusterHealth else { return questions.ask(question, status).hop(to: eventLoop) }
        return questions.ask(question, status).map { [transport] answer in
            guard case .done = answer else { return answer }
            return .clusterHealth(
                ClusterHealth(estimatedFrom: status, connectedSince: transport.activeSince, now: SystemClock.now()))
        }.hop(to: eventLoop)
    }

    func renew(_ leases: [Int64], _ status: MemberStatus, on eventLoop: any EventLoop) -> EventLoopFuture<[MemberAnswer]> {
        questions.renew(leases, status).hop(to: eventLoop)
    }

    // MARK: end

    /// Announces the stop, and lets another member lead.
    func handOver(within limit: Instant.Span) {
        let link = link
        network.eventLoop.execute {
            link.value.submit(.announceStop) { _ in }
            link.value.endBurst()
        }
        guard member.published.status.role == .leader else { return }
        let done = network.eventLoop.makePromise(of: Void.self)
        network.eventLoop.execute {
            link.value.submit(.handOverLeadership) { _ in done.succeed() }
            link.value.endBurst()
        }
        network.eventLoop.scheduleTask(in: .nanoseconds(limit.nanoseconds)) { done.succeed() }
        try? done.futureResult.wait()
    }

    func stop() {
        for endpoint in endpoints.withLock({ $0 }) { try? endpoint.close().wait() }
        try? transport.stop().wait()
        // The member has stopped and answers nothing more, so a peer that does not read is not waited for.
        try? server.drain(deadline: .milliseconds(100)).wait()
    }
}

/// Hands what the transport tells to the member thread.
private final class PeerReceiver: PeerSink {
    private let member: MemberThread

    init(_ member: MemberThread) { self.member = member }

    func received(_ messages: [Raft.Message]) -> Int { member.receive(messages) }
    func unreachable(_ members: [MemberID]) { for id in members { member.report(.unreachable(id)) } }
    func peerIsDown(_ id: MemberID) { member.report(.down(id)) }
    func notSent(_ proposals: [Raft.Message]) { member.report(.unsent(proposals)) }
    func snapshotSent(to id: MemberID, succeeded: Bool) { member.report(.snapshot(id, succeeded: succeeded)) }
    func snapshotReceived(_ message: Raft.Message, database: String) { _ = member.receive([message]) }
    func met(stranger: PeerMember) { member.report(.stranger(MemberRecord(id: stranger.id, peerURLs: stranger.urls))) }
    func removedFromCluster() { member.report(.removed) }
}

/// A page file as one transaction sees it, for the transport to send.
private final class OutgoingDatabase: SnapshotDatabase {
    private static let chunkSize = 512 << 10

    private struct Reading: ~Copyable {
        var stream: SnapshotStream
        /// The last pieces: the memory of one that the transport has let go of is used again.
        var pieces = [ByteBuffer](repeating: ByteBuffer(), count: 3)
        var count = 0

        mutating func next() throws -> ByteBuffer? {
            let size = stream.nextCount
            guard size > 0 else { return nil }
            let slot = count % pieces.count
            count += 1
            pieces[slot].clear(minimumCapacity: size)
            try pieces[slot].writeWithUnsafeMutableBytes(minimumWritableBytes: size) { room in
                try stream.read(into: UnsafeMutableRawBufferPointer(rebasing: room[..<size]))
                return size
            }
            return pieces[slot]
        }
    }

    let size: Int
    private let reading: Mutex<Reading>
    private let member: MemberThread

    init(_ pages: ReadTransaction, _ member: MemberThread) {
        self.member = member
        size = pages.size
        reading = Mutex(Reading(stream: SnapshotStream(pages, chunkSize: Self.chunkSize)))
    }

    func next() throws -> ByteBuffer? {
        do { return try member.yielding { try reading.withLock { reading in try reading.next() } } } catch {
            if (error as? PageFileError)?.isDamage == true { member.fail("\(error)") }
            throw error
        }
    }
}
