import Host
import Member
import PeerTransport
import Raft
import Records

/// The transport of one process, in place of `TransportLoop` and `PeerRouter`. The decisions are made by the real ``PeerRoster``,
/// ``CommitNotices``, ``PeerLinks`` and ``PeerRequest``.
final class SimulatedTransport {
    /// Limits of the member's inbox.
    private static let mostMessages = 4096
    private static let mostReports = 256

    let host: SimulatedHost
    let rules: PeerRules
    private(set) var roster: PeerRoster
    var activity: [MemberID: PeerActivity] = [:]
    private unowned let cluster: SimulatedCluster
    private unowned let member: SimulatedMember
    /// Not a dictionary: its order would depend on a hash seed.
    private var peers: [(id: MemberID, links: SimulatedPeer)] = []
    private var membership: MembershipRecord?
    private var notices = CommitNotices()

    init(_ cluster: SimulatedCluster, _ member: SimulatedMember) {
        self.cluster = cluster
        self.member = member
        rules = member.rules(member.life)
        host = SimulatedHost(cluster, member)
        roster = PeerRoster(localID: member.id)
    }

    private func peer(_ id: MemberID) -> SimulatedPeer? { peers.first { $0.id == id }?.links }

    func clockChanged() { for peer in peers { peer.links.rearm() } }

    func resetInterceptedStreams() {
        for peer in peers where !cluster.network.passesStreams(member.id, peer.id) { peer.links.resetStreams() }
    }

    // MARK: Membership

    func update(_ current: MembershipRecord) {
        // A member that has just joined has an empty membership, and keeps its remotes.
        guard current != membership, !current.members.isEmpty else { return }
        membership = current
        let members = current.members.map { PeerMember(id: $0.id, urls: $0.peerURLs) }
        host.whenRunning { [unowned self] in
            for change in roster.update(members: members, removed: Set(current.removed)) { apply(change) }
        }
    }

    /// Every request names its sender and the sender's URLs.
    func admit(_ sender: MemberID) -> PeerRoster.Status {
        if roster.status(of: sender) == .unknown,
            let change = roster.addRemote(PeerMember(id: sender, urls: cluster.options.record(sender).peerURLs))
        {
            apply(change)
            report(.stranger(cluster.options.record(sender)))
        }
        return roster.status(of: sender)
    }

    private func apply(_ change: PeerRoster.Change) {
        switch change {
        case .add(let id, let urls, let isMember):
            let links = SimulatedPeer(id, urls: urls, isMember: isMember, self)
            peers.append((id, links))
            links.advance()
            if isMember { links.keepProbing() }
        case .update(let id, let urls): peer(id)?.update(urls: urls)
        case .drop(let id):
            releaseNotices()
            notices.forget(id)
            peer(id)?.stop()
            peers.removeAll { $0.id == id }
        }
    }

    // MARK: Sending

    func send(_ messages: [Message]) {
        guard !messages.isEmpty else { return }
        let previous = notices.due
        distribute(notices.pass(messages, now: host.now))
        guard let due = notices.due, due != previous else { return }
        cluster.counts.delayedNotices += 1
        host.at(member.clock.time(of: due)) { [unowned self] in if notices.due == due { releaseNotices() } }
    }

    /// Only the current release measures its links.
    func probe(_ members: [MemberID], timeout: Instant.Span) {
        if rules == .current { for id in members { peer(id)?.probeLarge(timeout: timeout) } }
    }

    func releaseNotices() { distribute(notices.release()) }

    private func distribute(_ messages: [Message]) {
        if messages.count == 1 {
            peer(messages[0].to)?.send(messages)
            return
        }
        for (id, links) in peers {
            let own = messages.filter { $0.to == id }
            if !own.isEmpty { links.send(own) }
        }
    }

    func snapshotPosted(to id: MemberID, failure: PeerFailure?) {
        report(.snapshot(id, succeeded: failure == nil), isEssential: true)
        peer(id)?.snapshotPosted(failure: failure)
    }

    // MARK: Receiving

    /// Responds to the requests on a connection that was accepted.
    func serve(_ socket: SimulatedSocket) {
        socket.onData = { [unowned self, unowned socket] payload in
            switch payload {
            case .streamRequest(let kind, let reader): serveStream(kind, reader, socket)
            case .post(let message): servePost(message, socket)
            case .probe(let bytes): socket.send(.probeResponse(bytes: rules == .current ? bytes : 0))
            case .response, .probeResponse, .message, .linkHeartbeat: break
            }
        }
    }

    private func serveStream(_ kind: StreamKind, _ reader: PeerRules, _ socket: SimulatedSocket) {
        let sender = socket.remote.id
        guard cluster.network.passesStreams(member.id, sender) else { return socket.close() }
        switch admit(sender) {
        case .removed: socket.send(.response(.removed))
        case .remote, .unknown:
            report(.stranger(cluster.options.record(sender)))
            socket.send(.response(.refused("the peer does not know this member")))
        case .member:
            socket.send(.response(nil))
            peer(sender)?.attach(kind, socket, obeysFence: reader != .earlierRelease || cluster.options.bug == .fenceAssumed)
        }
    }

    private func servePost(_ message: Message, _ socket: SimulatedSocket) {
        guard admit(message.from) != .removed else { return socket.send(.response(.removed)) }
        guard deliver(message) else { return socket.send(.response(.refused("error processing raft message"))) }
        peer(message.from)?.receivedPost(message)
        guard cluster.network.losesResponse(message.from, member.id) else { return socket.send(.response(nil)) }
        cluster.counts.lostResponses += 1
        socket.close()
    }

    func receivedOnStream(_ message: Message, from peer: MemberID) {
        let accepted = roster.accepted([message])
        notices.received(accepted, from: peer, now: host.now)
        if !accepted.isEmpty, !deliver(message) { cluster.counts.lostMessages += 1 }
    }

    /// False if the member's inbox is full.
    func deliver(_ message: Message) -> Bool {
        guard let process = member.process, process.inbox.messages.count < Self.mostMessages else { return false }
        cluster.note(.message, message.to, UInt64(message.kind.rawValue) &+ message.index &* 64)
        process.inbox.messages.append(rules.reading(message))
        process.acknowledgements.record(message, now: member.clock.reading(cluster.now))
        process.heartbeats.received([message], now: member.clock.reading(cluster.now))
        cluster.scheduleTurn(member, at: cluster.now)
        return true
    }

    /// - Parameter isEssential: the report is not repeated, so it is queued even in a full inbox.
    func report(_ report: PeerReport, isEssential: Bool = false) {
        guard let process = member.process, isEssential || process.inbox.reports.count < Self.mostReports else { return }
        process.inbox.reports.append(report)
        cluster.scheduleTurn(member, at: cluster.now)
    }
}
