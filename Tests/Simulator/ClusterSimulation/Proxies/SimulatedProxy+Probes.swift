import Addresses
import Balancing
import Host
import Raft

// The I/O of the health monitor: probes, linearizable reads and member lists.
extension SimulatedProxy {
    func probe(_ id: EndpointID, _ address: EndpointAddress, _ timeout: Instant.Span) {
        count(\.probes)
        guard let upstream = upstream(at: address) else {
            return report(id, .failed(.unresolved, detail: "no such host"), after: .milliseconds(1))
        }
        awaitResponse(id, upstream, timeout, since: now)
    }

    /// A late probe stays outstanding until its member responds, or it is given up.
    private func awaitResponse(_ id: EndpointID, _ upstream: ProxyUpstream, _ timeout: Instant.Span, since: Instant) {
        let way = Instant.Span(nanoseconds: max(1, upstream.delay.nanoseconds * 2 - (now - since).nanoseconds))
        // On a slow link, a probe is late before its refusal arrives, as with the daemon's `ProbeTimer`.
        if way < timeout, upstream.refuses { return report(id, .failed(.refused, detail: "connection refused"), after: way) }
        if way < timeout, !upstream.isSilent {
            return report(
                id, answer(of: upstream).map { .answered($0) } ?? .failed(.refused, detail: "connection reset"), after: way)
        }
        guard now + timeout < since + ConnectionTimeouts.response else {
            return report(id, .failed(.connectTimedOut, detail: "no answer"), after: timeout)
        }
        let isConnected = now == since || !upstream.isSilent
        cluster.schedule(after: timeout) { [weak self] in
            guard let self else { return }
            monitor.probeIsLate(id, isConnected: isConnected, now: now)
            obey()
            awaitResponse(id, upstream, timeout, since: since)
        }
    }

    /// A linearizable read, which runs through the member's Raft.
    func read(_ id: EndpointID, _ address: EndpointAddress, _ timeout: Instant.Span) {
        var isOver = false
        let finish = { [weak self] (result: ReadResult) in
            guard let self, !exchange(&isOver, with: true) else { return }
            monitor.readFinished(id, result, now: now)
            obey()
        }
        cluster.schedule(after: timeout) { finish(.failed) }
        guard let upstream = upstream(at: address), !upstream.refuses else { return later { finish(.inconclusive) } }
        cluster.schedule(after: upstream.delay) { [weak self] in
            guard let self, !isClosed, !upstream.isSilent, upstream.temper != .swallowing, let member = upstream.backing else {
                return
            }
            guard upstream.temper != .unavailable else { return finish(.failed) }
            clients.whenCurrent(at: member.id) { [weak cluster] in cluster?.schedule(after: upstream.delay) { finish(.passed) } }
        }
    }

    private func report(_ id: EndpointID, _ result: ProbeResult, after span: Instant.Span) {
        cluster.schedule(after: span) { [weak self] in
            guard let self else { return }
            monitor.probeFinished(id, result, now: cluster.now)
            obey()
        }
    }

    private func answer(of upstream: ProxyUpstream) -> ProbeReport? {
        guard let published = upstream.backing?.published else { return nil }
        let status = published.status
        var report = ProbeReport()
        report.clusterID = clusterID(at: upstream)
        // Bad ones are nobody's second address, or they would be dropped as such.
        report.memberID = upstream.member ?? 0xbad0_0000 + UInt64(upstream.address.host.utf8.last ?? 0)
        report.leaderID = upstream.temper == .pretending ? report.memberID : status.leader
        report.raftTerm = status.term
        let isOutdated = upstream.temper == .outdated
        report.revision = isOutdated ? 1 : published.view.currentRevision
        report.appliedIndex = isOutdated ? 1 : status.appliedIndex
        report.membersDigest = showsQuorate(upstream) ? "members" : ""
        report.isLearner = status.isLearner
        return report
    }

    private var founders: [MemberID] { (1...cluster.options.founders).map { MemberID($0) } }

    func listMembers(_ id: EndpointID, _ address: EndpointAddress) {
        var listing: MemberListing?
        if let upstream = upstream(at: address), !upstream.isSilent, !upstream.refuses, upstream.temper != .unavailable {
            listing = upstream.backing?.published.map { published in
                // Those of the past are the founders.
                let isOld = upstream.temper == .mislisting
                let ids = isOld ? founders : published.status.membership.members.map(\.id)
                return MemberListing(
                    clusterID: published.status.clusterID,
                    members: ids.map { id in
                        MemberListing.Member(
                            id: id,
                            clientAddresses: [EndpointAddress(scheme: .http, host: "m\(id)", port: EndpointAddress.defaultPort)])
                    })
            }
        }
        cluster.schedule(after: .milliseconds(2)) { [weak self] in
            guard let self else { return }
            monitor.membersListed(listing, by: id, now: cluster.now)
            obey()
        }
    }
}
