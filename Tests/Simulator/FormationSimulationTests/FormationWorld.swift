import Addresses
import ClusterIdentity
import Enrolment
import Formation
import Host
import Member
import MemberControl
import Records

@testable import Admission
@testable import Pods

/// Hosts that run `init --peers`, with the real rules of both sides. Each step is one request or one write, so a command acts on
/// responses of any age. Raft is reduced to a membership that changes while a majority of its voters can be reached.
final class FormationWorld {
    final class Cluster {
        var record = ClusterRecord()
        var removed: [UInt64] = []
    }

    enum Phase {
        case surveying([PeerSurvey.Response])
        case promising(HostPromise.Bootstrap)
        case bootstrapping
        case requesting(from: Machine)
        case joining(through: Machine, Cluster, MemberJoinRequest, Invitation)
        case installing(Cluster, UInt64)
        case checking
        case starting
    }

    final class Machine {
        let name: String
        var promise: HostPromise?
        /// Its certificates, which stay if only the data is lost.
        var cluster: Cluster?
        var member: UInt64?
        var hasStarted = false
        var isUp = false
        var side = 0
        var phase: Phase?
        var hasCheckedBackups = false
        var rejoins = false
        var wasRemoved = false
        var outcome = ""

        init(name: String) { self.name = name }

        var url: String { "https://\(name):2379" }
        var peerAddress: EndpointAddress { EndpointAddress(scheme: .https, host: name, port: 2380) }
        var report: HostReport? {
            promise.map { HostReport(waitingAt: url, name: name, $0, trace: cluster == nil ? nil : "certificates") }
        }
    }

    let hosts: [Machine]
    var random: SeededRandom
    private(set) var violations: Set<String> = []
    private(set) var bootstraps = 0
    private(set) var replacements = 0

    init(size: Int, seed: UInt64) {
        (hosts, random) = ((0..<size).map { Machine(name: "host\($0)") }, SeededRandom(seed: seed))
    }

    var cluster: Cluster? { hosts.compactMap(\.cluster).first }
    var voters: [Machine] { hosts.filter { record(of: $0)?.isLearner == false } }

    // MARK: The operator

    func run(_ host: Machine, peers: [Machine]? = nil) {
        guard host.phase == nil else { return }
        guard host.member == nil else { return host.phase = .checking }
        host.promise = HostPromise(after: host.promise, peers: (peers ?? hosts).map(\.url), drawing: random.next())
        (host.phase, host.hasCheckedBackups) = (.surveying([]), false)
    }

    func loseData(_ host: Machine) { (host.member, host.hasStarted, host.isUp, host.phase) = (nil, false, false, nil) }

    func reimage(_ host: Machine) {
        loseData(host)
        (host.cluster, host.promise) = (nil, nil)
    }

    func remove(_ host: Machine) {
        guard let cluster = host.cluster, let id = host.member, voters.count > 2, isServing(host) else { return }
        remove(id, from: cluster)
        reimage(host)
        host.wasRemoved = true
    }

    /// Without faults.
    func settle() {
        for host in hosts { host.side = 0 }
        for _ in 0..<120 {
            for host in hosts {
                run(host)
                advance(host)
            }
        }
    }

    // MARK: A command

    func advance(_ host: Machine) {
        do { try step(host) } catch {
            (host.outcome, host.phase) = (error.description, error.kind == .refused ? nil : .surveying([]))
        }
        if Set(hosts.compactMap { $0.cluster?.record.cluster }).count > 1 { violations.insert("two clusters") }
        promoteLearners()
    }

    private func step(_ host: Machine) throws(EnrolmentError) {
        switch host.phase {
        case nil: break
        case .surveying(let responses): try survey(host, responses)
        case .promising(let bootstrap):
            host.promise?.bootstrap = bootstrap
            host.phase = .surveying([])
        case .bootstrapping: bootstrap(host)
        case .requesting(let member): try request(host, from: member)
        case .joining(let member, let cluster, let request, let invitation): try admit(host, member, cluster, request, invitation)
        case .installing(let cluster, let id): (host.cluster, host.member, host.phase) = (cluster, id, .starting)
        case .checking: try check(host)
        case .starting: (host.hasStarted, host.isUp, host.phase, host.promise) = (true, true, nil, nil)
        }
    }

    private func survey(_ host: Machine, _ responses: [PeerSurvey.Response]) throws(EnrolmentError) {
        guard let promise = host.promise, let own = promise.peers.firstIndex(of: host.url) else { return }
        let peers = promise.peers.compactMap { url in hosts.first { $0.url == url } }
        guard responses.count == peers.count else {
            return host.phase = .surveying(responses + [response(of: peers[responses.count], to: host)])
        }
        let rule = HostRule(PeerSurvey(zip(promise.peers, responses).map { ($0, $1) }), own: own)
        switch rule.next(promise, former: host.cluster?.record.cluster, hasCheckedBackups: host.hasCheckedBackups) {
        case .wait(let reason): throw EnrolmentError(reason, .busy)
        case .stop(let reason): throw EnrolmentError(reason)
        case .checkBackups: (host.hasCheckedBackups, host.phase) = (true, .surveying([]))
        case .promise(let bootstrap): host.phase = .promising(bootstrap)
        case .bootstrap: host.phase = .bootstrapping
        case .join(let peer): host.phase = .requesting(from: peers[peer])
        }
    }

    private func check(_ host: Machine) throws(EnrolmentError) {
        guard let record = host.cluster?.record, let id = host.member else { return }
        let peers = hosts.filter { record.policy?.peers.contains($0.url) == true }
        let rule = HostRule(
            PeerSurvey(peers.map { ($0.url, response(of: $0, to: host)) }), own: peers.firstIndex { $0 === host } ?? 0)
        let bootstraps = !host.hasStarted && record.members.count == 1
        if let reason = rule.objection(toMember: id, of: bootstraps ? 0 : record.cluster) { throw EnrolmentError(reason) }
        if !bootstraps || rule.silenceOfOthers == nil { host.phase = .starting }
    }

    private func response(of peer: Machine, to host: Machine) -> PeerSurvey.Response {
        var report: HostReport?
        switch peer.phase {
        case .surveying, .promising, .requesting: report = peer.report
        default: break
        }
        if peer.isUp, let cluster = peer.cluster, let id = peer.member {
            let state = PodReport.Cluster(
                id: cluster.record.cluster, member: id, members: cluster.record.members, removed: cluster.removed,
                isServing: isServing(peer), isLeader: false)
            report = HostReport(state, cluster.record)
        }
        guard let report, peer.side == host.side else { return .silent(peer.name) }
        return .report(report)
    }

    private func bootstrap(_ host: Machine) {
        let (cluster, id) = (Cluster(), random.next())
        var policy = PeerPolicy()
        policy.set(peers: host.promise?.peers ?? [])
        policy.bootstrap = host.promise?.id ?? 0
        (cluster.record.cluster, cluster.record.policy) = (random.next(), policy)
        cluster.record.members = [MemberRecord(id: id, name: host.name, peerURLs: [host.peerAddress.description])]
        host.phase = .installing(cluster, id)
        for other in hosts { other.wasRemoved = false }
        bootstraps += 1
    }

    // MARK: The cluster

    private func reach(_ member: Machine, from host: Machine) throws(EnrolmentError) -> Cluster {
        guard let cluster = member.cluster, member.side == host.side, isServing(member) else {
            throw EnrolmentError("no quorum", .busy)
        }
        return cluster
    }

    private func request(_ host: Machine, from member: Machine) throws(EnrolmentError) {
        let cluster = try reach(member, from: host)
        var (request, invitation) = (TokenRequest(), Invitation(expiry: 0))
        (request.clientURL, request.peerURL) = (host.url, host.peerAddress.description)
        (request.mayReturn, invitation.peerURL) = (host.rejoins || host.promise?.isReplacing == true, request.peerURL)
        let lost = try request.lostMember(among: cluster.record.members, cluster.record)
        if lost != nil { host.promise?.isReplacing = true }
        let join = MemberJoinRequest(
            secret: [], name: host.name, peerAddress: host.peerAddress, zone: "",
            replaces: lost.map { MemberIdentity.text($0.id) } ?? "", challenge: "")
        host.phase = .joining(through: member, cluster, join, invitation)
    }

    private func admit(
        _ host: Machine, _ member: Machine, _ cluster: Cluster, _ request: MemberJoinRequest, _ invitation: Invitation
    )
        throws(EnrolmentError)
    {
        guard try reach(member, from: host) === cluster else { throw EnrolmentError("the token is unknown") }
        let view = ClusterView(
            MembershipRecord(members: cluster.record.members, removed: cluster.removed), health(seenBy: member))
        switch try AdmissionRule(cluster: view, learnerLimit: 2, pendingNames: [:]).next(request, invitation) {
        case .remove(let id):
            if hosts.contains(where: { $0.member == id }) { violations.insert("a member with data was removed") }
            remove(id, from: cluster)
            replacements += 1
        case .addLearner:
            if host.wasRemoved, !host.rejoins { violations.insert("a removed host returned") }
            cluster.record.members.append(MemberRecord(id: random.next(), peerURLs: [invitation.peerURL], isLearner: true))
        case .admit(let id): host.phase = .installing(cluster, id)
        }
    }

    private func remove(_ id: UInt64, from cluster: Cluster) {
        cluster.record.members.removeAll { $0.id == id }
        cluster.removed.append(id)
    }

    private func record(of host: Machine) -> MemberRecord? { host.cluster?.record.members.first { $0.id == host.member } }

    private func health(seenBy host: Machine) -> ClusterHealth {
        ClusterHealth(
            members: (host.cluster?.record.members ?? []).map { member in
                let responds = hosts.contains { $0.member == member.id && $0.isUp && $0.side == host.side }
                return ClusterHealth.Entry(id: member.id, isLearner: member.isLearner, state: responds ? .healthy : .silent)
            })
    }

    func isServing(_ host: Machine) -> Bool {
        let health = health(seenBy: host)
        return host.isUp && record(of: host) != nil && 2 * health.healthyVoterCount > health.voters.count
    }

    private func promoteLearners() {
        for host in hosts {
            guard let cluster = host.cluster, let index = cluster.record.members.firstIndex(where: { $0.id == host.member }),
                case var member = cluster.record.members[index], member.isLearner || member.clientURLs.isEmpty, isServing(host)
            else { continue }
            (member.name, member.clientURLs) = (host.name, [host.url])
            if health(seenBy: host).obstacleToAutoPromotion(of: member.id, allowsTwoVoters: false) == nil {
                member.isLearner = false
            }
            cluster.record.members[index] = member
            let record = cluster.record
            cluster.record.policy?.update(from: record)
        }
    }
}
