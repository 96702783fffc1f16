import ClusterIdentity
import Enrolment
import Formation
import Member
import Records

@testable import Admission
@testable import ClusterSimulation
@testable import Pods

/// In place of the commands' and the daemon's I/O. The rules of both sides are the real ones.
extension FormationWorld {
    /// Steps of the command after which a request without a response has timed out.
    private static let patience = 60

    func advance(_ host: Machine) throws {
        do { try step(host) } catch let error as EnrolmentError { fail(host, error) }
        try tick()
    }

    /// ``run(_:peers:)`` repeats the command. A refused token is given up.
    private func fail(_ host: Machine, _ error: EnrolmentError) {
        (host.outcome, host.phase) = (error.description, nil)
        if error.kind == .refused { host.token = nil } else if host.member == nil { run(host, peers: peers(of: host)) }
    }

    private func peers(of host: Machine) -> [Machine]? {
        host.promise?.peers.compactMap { url in hosts.first { $0.url == url } }
    }

    private func step(_ host: Machine) throws {
        switch host.phase {
        case nil: break
        case .surveying(let responses): try survey(host, responses)
        case .promising(let bootstrap):
            host.promise?.bootstrap = bootstrap
            host.phase = .surveying([])
        case .bootstrapping: bootstrap(host)
        case .requesting(let member): try requestToken(host, from: member)
        case .joining(let token): try redeem(token, host)
        case .seating(let token, let request): try seat(request, token, host)
        case .repairing(let record, let request): try seat(request, record, host)
        case .installing(let cluster, let id): (host.cluster, host.member, host.token, host.phase) = (cluster, id, nil, .starting)
        case .checking: try check(host)
        case .starting: try start(host)
        case .awaiting(let number, let steps):
            guard steps < Self.patience else { throw EnrolmentError("timeout", .busy) }
            host.phase = .awaiting(number, steps: steps + 1)
        }
    }

    // MARK: init --peers

    private func survey(_ host: Machine, _ responses: [PeerSurvey.Response]) throws {
        guard let promise = host.promise, let own = promise.peers.firstIndex(of: host.url), let peers = peers(of: host) else {
            return
        }
        guard responses.count == peers.count else {
            return host.phase = .surveying(responses + [response(of: peers[responses.count], to: host)])
        }
        let rule = HostRule(PeerSurvey(zip(promise.peers, responses).map { ($0, $1) }), own: own)
        switch rule.next(promise, former: host.cluster?.record.cluster, hasCheckedBackups: host.hasCheckedBackups) {
        case .wait(let reason): (host.outcome, host.phase) = (reason, .surveying([]))
        case .stop(let reason): throw EnrolmentError(reason)
        case .checkBackups: (host.hasCheckedBackups, host.phase) = (true, .surveying([]))
        case .promise(let bootstrap): host.phase = .promising(bootstrap)
        case .bootstrap: host.phase = .bootstrapping
        case .join(let peer): host.phase = .requesting(from: peers[peer])
        }
    }

    private func check(_ host: Machine) throws {
        guard let cluster = host.cluster, let id = host.member else { return }
        let peers = hosts.filter { cluster.record.policy?.peers.contains($0.url) == true }
        let rule = HostRule(
            PeerSurvey(peers.map { ($0.url, response(of: $0, to: host)) }), own: peers.firstIndex { $0 === host } ?? 0)
        let bootstraps = host.process == nil && cluster.founders.first?.id == id
        if let reason = rule.objection(toMember: id, of: bootstraps ? 0 : cluster.record.cluster) {
            // As the message advises.
            if removed.contains(id) { try reimage(host) }
            throw EnrolmentError(reason)
        }
        if !bootstraps || rule.silenceOfOthers == nil { host.phase = .starting }
    }

    private func response(of peer: Machine, to host: Machine) -> PeerSurvey.Response {
        var report: HostReport?
        switch peer.phase {
        case .surveying, .promising, .requesting: report = peer.report
        default: break
        }
        if let status = peer.status, let cluster = peer.cluster { report = HostReport(PodReport.Cluster(status), cluster.record) }
        guard let report, peer.side == host.side else { return .silent(peer.name) }
        return .report(report)
    }

    private func bootstrap(_ host: Machine) {
        let (cluster, id) = (SharedRecord(), newID())
        var policy = PeerPolicy()
        policy.set(peers: host.promise?.peers ?? [])
        policy.bootstrap = host.promise?.id ?? 0
        cluster.founders = [MemberRecord(id: id, name: host.name, peerURLs: [host.peerAddress.description])]
        (cluster.record.cluster, cluster.record.policy) = (MemberIdentity.clusterID(members: [id]), policy)
        host.phase = .installing(cluster, id)
        for other in hosts { other.wasRemoved = false }
        bootstraps += 1
    }

    private func requestToken(_ host: Machine, from member: Machine) throws {
        try membership(at: member, for: host) { membership in
            guard let cluster = member.cluster else { return }
            var request = TokenRequest()
            (request.clientURL, request.peerURL) = (host.url, host.peerAddress.description)
            request.mayReturn = host.rejoins || host.promise?.isReplacing == true
            let lost = try request.lostMember(among: membership.members, cluster.record)
            if lost != nil { host.promise?.isReplacing = true }
            let token = Token(member, cluster, for: host, replaces: lost.map { MemberIdentity.text($0.id) } ?? "")
            token.invitation.peerURL = request.peerURL
            host.phase = .joining(token)
        }
    }

    // MARK: join

    private func redeem(_ token: Token, _ host: Machine) throws {
        guard token.issuer.cluster === token.cluster else { throw EnrolmentError("the token is unknown") }
        try membership(at: token.issuer, for: host) { [self] membership in
            let rule = JoinRule(membership: membership, learnerLimit: Self.learnerLimit, pendingNames: [:])
            host.phase = .seating(token, try rule.seatRequest(token.request, token.invitation, random: newID()).checking())
        }
    }

    private func seat(_ request: SeatRequest, _ token: Token, _ host: Machine) throws {
        if !request.isCheck, host.wasRemoved, !host.rejoins { violations.insert("a removed host returned") }
        try send(request, through: token.issuer, for: host) { learner in
            token.invitation.bind(to: request)
            host.phase = learner.map { .installing(token.cluster, $0) } ?? .seating(token, request.checking(false))
        }
    }

    // MARK: repair

    private func seat(_ request: SeatRequest, _ record: ReplacementRecord, _ host: Machine) throws {
        guard let endpoint = hosts.filter(\.isVoter).randomElement(using: &random) else {
            throw EnrolmentError("no quorum", .busy)
        }
        try send(request, through: endpoint, for: host) { learner in
            host.replacement = record
            guard let learner else { return host.phase = .repairing(record, request.checking(false)) }
            host.replacement?.newID = learner
            (host.member, host.process, host.phase) = (learner, nil, .starting)
        }
    }

    // MARK: members

    private func start(_ host: Machine) throws {
        guard let id = host.member, let cluster = host.cluster else { return }
        (host.phase, host.promise) = (nil, nil)
        if host.process == nil {
            let earlier = simulation.members.first { $0.id == id }
            if earlier?.events.contains(where: { if case .ready = $0 { true } else { false } }) == true {
                violations.insert("a member came back without its log")
            }
            if earlier != nil { try simulation.wipe(id) }
            let isFounder = cluster.founders.first?.id == id
            host.process = earlier ?? simulation.addMember(id, initialMembers: isFounder ? cluster.founders : [])
            host.process?.adjustSettings = { [name = host.name, url = host.url, replacement = host.replacement] in
                ($0.clusterID, $0.name, $0.clientURLs, $0.replacement) = (cluster.record.cluster, name, [url], replacement)
                ($0.autoPromote, $0.joinsAsLearner, $0.learnerLimit) = (true, !isFounder, Self.learnerLimit)
            }
        }
        try simulation.start(id)
    }

    /// Returns the function that takes the response, unless the command has been killed by then.
    private func request<Value>(from host: Machine, to member: Machine, _ done: @escaping (Value) throws -> Void) throws
        -> (SimulatedMember, (Value) -> Void)
    {
        guard let process = member.process, process.isRunning, member.side == host.side else {
            throw EnrolmentError("no connection", .busy)
        }
        lastRequest += 1
        host.phase = .awaiting(lastRequest, steps: 0)
        return (
            process,
            { [unowned self, lastRequest] value in
                guard case .awaiting(lastRequest, _) = host.phase else { return }
                do { try done(value) } catch { fail(host, error as? EnrolmentError ?? EnrolmentError("\(error)")) }
            }
        )
    }

    private func membership(at member: Machine, for host: Machine, _ done: @escaping (MembershipRecord) throws -> Void) throws {
        let (process, respond) = try request(from: host, to: member) { (answer: MemberAnswer) in
            guard case .done = answer, let status = member.status else { throw EnrolmentError("no quorum", .busy) }
            try done(status.membership)
        }
        simulation.request(.readIndex, on: process, respond)
    }

    private func send(_ seat: SeatRequest, through member: Machine, for host: Machine, _ done: @escaping (UInt64?) -> Void) throws
    {
        let (process, respond) = try request(from: host, to: member) { (response: SeatResponse) in done(try response.learner()) }
        simulation.requestSeat(seat, through: process, respond)
    }
}
