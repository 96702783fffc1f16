import Admission
import Bytes
import ClientAPI
import ClusterIdentity
import Configuration
import Dispatch
import Enrolment
import HTTP
import LinuxHost
import Member
import NIOCore
import Records
import Sharing
import TLS
import Telemetry

/// Runs ``StateSharing`` on the peers' event loop.
final class SharingShell: Sendable {
    private typealias Responder = (_ status: Int, _ body: JSON) -> Void

    private struct State {
        var machine: StateSharing
        var requests: [Int: Responder] = [:]
        /// The keys that members have presented since the last tick.
        var seenKeys: [UInt64: String] = [:]
        var member: (any MemberPort)?
        var lastTicket: Int = 0
        var hasLeaderContact: Bool = false
    }

    private static let failures: LinePace = LinePace(every: .seconds(60))

    private let state: NIOLoopBoundBox<State>
    private let files: SharingFiles
    private let enforcer: RevocationGuard
    private let network: PeerNetwork
    private let log: Log
    /// Of its own, so that a revocation does not wait for the hash of a large database.
    private let disk: WorkerPool = WorkerPool("sharing", threadLimit: 1)
    /// Signalled for each of the two steps of the start.
    private let started: DispatchSemaphore = DispatchSemaphore(value: 0)

    /// Updates the files once, because the member must know its predecessors before it serves.
    init(
        _ settings: RunningSettings<MemberConfiguration>, _ status: MemberStatus, storedMembers: [MemberRecord],
        _ enforcer: RevocationGuard, _ network: PeerNetwork, _ log: Log
    ) {
        files = SharingFiles(settings: settings, cluster: status.clusterID)
        (self.enforcer, self.network, self.log) = (enforcer, network, log)
        let configuration: MemberConfiguration = settings.current
        let moved: [String] = configuration.movedPeerURLs
        var own: MemberRecord = MemberRecord(
            id: status.memberID, name: configuration.name,
            peerURLs: moved.isEmpty ? configuration.initialAdvertisePeerURLs.map(\.description) : moved)
        own.clientURLs = configuration.advertiseClientURLs.map(\.description)
        var member: SharingMember = SharingMember(cluster: status.clusterID, own: own)
        (member.isMoving, member.issuesCertificates) = (!moved.isEmpty, files.pki.issuesCertificates)
        member.verifiesPeers = !configuration.peerSecurity.makesCertificate
        member.key = files.pki.memberKeyFingerprint
        state = .makeBoxSendingValue(
            State(machine: StateSharing(member, revocations: enforcer.revocations)), eventLoop: network.eventLoop)
        post(.start(storedMembers))
        started.wait()
    }

    /// Returns once the other members have been tried, so that this one does not serve a name that was revoked while it was down.
    /// The timer ends with the event loop.
    func start(_ member: any MemberPort, isConnected: @escaping @Sendable (UInt64) -> Bool) {
        network.eventLoop.repeatAligned(every: .seconds(1)) { [self] in
            let status: MemberStatus = member.published.status
            // A learner never forgets its leader.
            state.value.hasLeaderContact = status.isReady && (status.role == .leader || isConnected(status.leader))
            state.value.member = member
            tick(connectedProxies: [])
            return nil
        }
        started.wait()
    }

    private func tick(connectedProxies: Set<String>) {
        guard let status = state.value.member?.published.status else { return }
        let members: [MemberRecord] = status.membership.members
        handle(.tick(.init(members: members, isReady: status.isReady, isLeader: status.role == .leader), now: SystemClock.now()))
        var keys: [String: Set<String>] = enforcer.proxyKeys(of: Set(members.map(\.name)))
        for (id, key) in exchange(&state.value.seenKeys, with: [:]) {
            keys[MemberIdentity.text(id), default: []].insert(key)
        }
        handle(.sawKeys(keys, connectedProxies: connectedProxies))
    }

    /// For a Raft request. Only a key that Quorate has issued belongs to one host alone.
    func noteKey(of sender: UInt64, on connection: ConnectionInfo) {
        guard let identity = connection.identity as? TLSPeerIdentity, Holder(member: identity) != nil, let hash = identity.keyHash
        else { return }
        state.value.seenKeys[sender] = Rotation.fingerprint(hash)
    }

    /// Once the control socket is closed, commands write the files themselves.
    func stop() { disk.stop(waits: false) }

    func serveOffer(to exchange: HTTPExchange) {
        let isAuthenticated: Bool = MemberTLS.commonName(exchange.connection) != nil
        handle(.offerRequest((ticket(for: Self.responder(exchange)), exchange.request.query, isAuthenticated)))
    }

    /// For the control socket.
    func revoke(_ exchange: HTTPExchange) {
        guard let request = (try? JSON(parsing: exchange.request.body)).flatMap(RevocationRequest.init) else {
            return exchange.respond(status: 400, error: "the request does not describe a revocation")
        }
        submit(request, Self.responder(exchange))
    }

    private func submit(_ request: RevocationRequest, sparing spared: Set<String> = [], _ respond: @escaping Responder) {
        // The last tick may be from before the removal.
        if case .revokeHost(let label) = request { tick(connectedProxies: enforcer.keys(ofConnectedProxy: label).union(spared)) }
        handle(.request(request, ticket: ticket(for: respond)))
    }

    private static func responder(_ exchange: HTTPExchange) -> Responder {
        { status, body in if exchange.isOpen { exchange.respond(status: status, json: body) } }
    }

    private func ticket(for respond: @escaping Responder) -> Int {
        let ticket: Int = state.value.lastTicket + 1
        state.value.lastTicket = ticket
        state.value.requests[ticket] = respond
        return ticket
    }

    private func post(_ event: StateSharing.Event) { network.eventLoop.execute { self.handle(event) } }

    private func handle(_ event: StateSharing.Event) {
        let effects: [StateSharing.Effect] = state.value.machine.handle(event)
        for effect in effects { perform(effect) }
    }

    private func perform(_ effect: StateSharing.Effect) {
        switch effect {
        case .read:
            disk.submit { [self, hasContact = state.value.hasLeaderContact] isActive in
                guard isActive else { return }
                if hasContact { files.noteContact() }
                post(.read(files.read()))
            }
        case .write(let changes): disk.submit { [self] isActive in if isActive { post(.wrote(error: write(changes))) } }
        case .fetchOffer(let other, let query, let timeout):
            network.request(
                "GET", ClusterRecord.peerPath + "?" + query, to: other, [.clusterID(files.cluster)], timeout: timeout.duration
            )
            .map { $0.status == 200 ? try? JSON(parsing: $0.body) : nil }
            .whenComplete { self.post(.offer(from: other.id, try? $0.get())) }
        case .fetchNames(let other):
            guard let thread = DaemonThread.attempt("revocations", { self.post(.names(from: other.id, self.names(at: other))) })
            else {
                return post(.names(from: other.id, .failure(EnrolmentError("the member is out of threads", .busy))))
            }
            thread.detach()
        case .enforce(let revocations, let added):
            enforcer.enforce(revocations)
            log.info("revoked certificates", ["names": .strings(added)])
        case .enforceKeys(let keys):
            enforcer.enforce(keys: keys)
            log.info("rejecting the keys of removed hosts", ["keys": .int(keys.count)])
        case .respond(let ticket, let status, let body): state.value.requests.removeValue(forKey: ticket)?(status, body)
        case .opened, .caughtUp: started.signal()
        case .replacesCorruptRecord:
            log.warn("replacing a corrupt cluster record with another copy", ["path": .string(files.pki.recordFile)])
        case .warn(let reason): warn(reason)
        }
    }

    /// Returns why the revocations were not stored.
    private func write(_ changes: SharedFiles.Changes) -> String? {
        do { try files.write(changes) { warn("\($0)") } } catch {
            warn("\(error)")
            return changes.revocations.map { _ in "\(error)" }
        }
        return nil
    }

    private func names(at other: MemberRecord) -> Result<HolderReport, EnrolmentError> {
        Result { try EnrolmentClient(files.pki, timeout: StateSharing.timeout.duration).holders(from: other.clientURLs) }
            .mapError { $0 as? EnrolmentError ?? EnrolmentError("\($0)") }
    }

    private func warn(_ reason: String) {
        if Self.failures.next() != nil {
            log.warn("failed to update the cluster record or the revocations", ["error": .string(reason)])
        }
    }
}

extension SharingShell: HostKeyRegistry {
    func note(key: String, of id: UInt64) { network.eventLoop.execute { self.state.value.seenKeys[id] = key } }

    func revokeHost(_ label: String, sparing key: String) {
        let done = DispatchSemaphore(value: 0)
        network.eventLoop.execute { self.submit(.revokeHost(label), sparing: [key]) { _, _ in done.signal() } }
        // The keys are rejected at once, even if the disk hangs.
        _ = done.wait(timeout: .now() + .seconds(10))
    }
}
