import Addresses
import Host

/// When the member list is asked for, and what the lists have said.
struct MembershipRefresh: Sendable {
    /// What the operator named.
    var seeds: [EndpointAddress]
    /// What the cluster said last; never replaced by nothing.
    var members: [EndpointAddress] = []
    /// Most of the known members, if one list has dropped them all. They are probed for a while, in case that list was a fork's.
    var dropped: (addresses: [EndpointAddress], until: Instant)?
    /// nil when the list is never asked for.
    var nextRefresh: Instant?
    /// When it is due if the proxy is not idle.
    var nextRegularRefresh: Instant?
    /// Of the last list.
    var memberIDs: Set<UInt64> = []
    /// The last list had a usable address for each member that has started.
    var coversAllMembers: Bool = false
    var asking: EndpointID?
    var askedAt: Instant?
    /// The list was due when nobody could be asked: whoever serves next is, at once. It may not be there for long.
    var isOverdue = false
    /// The last list that was taken over.
    var lastSuccess: Instant?
    /// The digest that the member had reported when it was asked, and then its list. nil once any member reports a change.
    var cached: (digest: String, listing: MemberListing?)?
    /// Requests for the list that have failed in a row.
    var failures: Int = 0
    /// A member has reported a change that no list has followed yet.
    var isOutdated: Bool = false

    init(seeds: [EndpointAddress]) { self.seeds = seeds }

    /// An answer that does not come is forgotten after so long.
    static let patience = Instant.Span.seconds(10)

    private static let droppedMemory: Instant.Span = .seconds(600)

    /// Before the first list, every endpoint counts as a member.
    func knows(_ address: EndpointAddress) -> Bool {
        members.isEmpty || members.contains(address) || dropped?.addresses.contains(address) == true
    }

    /// The members to probe, also after a restart.
    var kept: [EndpointAddress] { members + (dropped?.addresses ?? []) }

    mutating func replaceMembers(with wanted: [EndpointAddress], now: Instant) {
        let known: [EndpointAddress] = members.isEmpty ? seeds : members
        let missing: [EndpointAddress] = known.filter { !wanted.contains($0) }
        if !wanted.allSatisfy(known.contains) || dropped.map({ $0.until <= now }) == true {
            dropped = nil
        } else if 2 * missing.count > known.count {
            dropped = (missing, now + Self.droppedMemory)
        }
        members = wanted
    }

    /// Never a time at which nothing is done: whoever sleeps until then would wake again and again.
    var wakeUp: Instant? {
        guard let nextRefresh, let askedAt else { return nextRefresh }
        return max(nextRefresh, askedAt + Self.patience)
    }
}

/// Why the proxy cannot read the member list although endpoints serve.
public enum MemberListObstacle: Sendable {
    case needsLogin
    /// The probes do not show which cluster the endpoints belong to.
    case unknownCluster
    case requestsFail
}

extension HealthMonitor {
    /// nil also if the list is not meant to be read.
    public var memberListObstacle: MemberListObstacle? {
        guard membership.nextRefresh != nil, isServing, clusterID != nil || hasProbedAll else { return nil }
        guard listSources.isEmpty else { return membership.failures >= 3 ? .requestsFail : nil }
        let reports: [ProbeReport] = entries.filter { $0.standing == .serving }.compactMap(\.health.report)
        return reports.contains { $0.isAnonymous || $0.requiresLogin } ? .needsLogin : .unknownCluster
    }

    /// The members have changed since the list was last read.
    public var isMemberListOutdated: Bool { membership.isOutdated }

    /// A member without a leader knows an old list at best.
    private var listSources: [Entry] {
        entries.filter {
            $0.standing == .serving && $0.health.report?.clusterID == clusterID && clusterID != nil
                && $0.health.report?.isAnonymous == false && $0.health.report?.requiresLogin == false
        }
    }

    /// Something changed: look again within a second rather than at the next regular time.
    mutating func refreshSoon(_ now: Instant) {
        guard let next = membership.nextRefresh else { return }
        membership.nextRefresh = min(next, now + Instant.Span.milliseconds(750).varied(by: 1.0 / 3, &random))
    }

    /// Refreshes the list before the members that this proxy knows have all left.
    mutating func compareMembers(_ report: ProbeReport, at index: Int, _ now: Instant) {
        guard !report.isAnonymous, let earlier = entries[index].health.report, report.membersDigest != earlier.membersDigest
        else { return }
        // A member that is starting reports no digest.
        if !report.membersDigest.isEmpty, report.membersDigest != membership.cached?.digest {
            membership.cached = nil
            if !earlier.membersDigest.isEmpty { membership.isOutdated = true }
        }
        refreshSoon(now)
    }

    mutating func refreshIfDue(_ now: Instant) {
        guard let due = membership.nextRefresh, due <= now || membership.isOverdue else { return }
        if let asked = membership.askedAt, now - asked < MembershipRefresh.patience { return }
        // Without anyone to ask, ask as soon as someone serves.
        let suited: [Entry] = listSources
        // At random, so that a fleet spreads its requests over the members.
        guard let entry = suited.randomElement(using: &random) else {
            if due <= now { membership.nextRefresh = now + .seconds(1) }
            membership.askedAt = nil
            membership.isOverdue = true
            return
        }
        membership.isOverdue = false
        let regular = now + settings.refreshInterval.varied(by: 0.1, &random)
        // Traffic brings it forward.
        let idle = settings.idleRefreshInterval?.varied(by: 0.5, &random)
        membership.nextRegularRefresh = regular
        membership.nextRefresh = idle.map { now + $0 } ?? regular
        // Heartbeats would have shown a change. An interval that the operator has set applies all the same.
        if idle != nil, entry.heartbeats.interval != nil, let listing = membership.cached?.listing,
            listing.clusterID == clusterID,
            suited.allSatisfy({ $0.health.report?.membersDigest == membership.cached?.digest })
        {
            return adopt(listing, from: entry.id, now)
        }
        (membership.asking, membership.askedAt) = (entry.id, now)
        membership.cached = (entry.health.report?.membersDigest ?? "", nil)
        want(.listMembers(entry.id, entry.address))
    }

    /// The member list came, or nil when asking for it failed: then everything stays as it is.
    public mutating func membersListed(_ listing: MemberListing?, by id: EndpointID, now: Instant) {
        defer { settle(now) }
        guard membership.asking == id else { return }
        membership.asking = nil
        membership.askedAt = nil
        membership.failures = listing == nil ? membership.failures + 1 : 0
        guard let listing else {
            refreshSoon(now)
            return
        }
        membership.cached?.listing = listing
        adopt(listing, from: id, now)
    }

    private mutating func adopt(_ listing: MemberListing, from id: EndpointID, _ now: Instant) {
        guard listing.clusterID == clusterID else {
            return note(.refreshRefused(reason: "the list belongs to another cluster"))
        }
        // The request may have been sent before the other members had responded.
        guard entries.first(where: { $0.id == id })?.dissent?.isSuspect != true else { return refreshSoon(now) }
        let asked = entries.first { $0.id == id }?.address
        let wanted = addresses(in: listing, toldBy: asked)
        guard !wanted.isEmpty else {
            return note(.refreshRefused(reason: "the list has no client URLs"))
        }
        guard wanted.count <= EndpointAddress.mostEndpoints else {
            return note(.refreshRefused(reason: "the list has more than \(EndpointAddress.mostEndpoints) addresses"))
        }
        membership.lastSuccess = now
        membership.isOutdated = false
        membership.memberIDs = Set(listing.members.map(\.id))
        membership.coversAllMembers = listing.members.allSatisfy { member in
            member.clientAddresses.isEmpty || member.clientAddresses.contains(where: wanted.contains)
                || entries.contains { $0.health.report?.memberID == member.id && wanted.contains($0.address) }
        }
        let stored: [EndpointAddress] = membership.kept
        membership.replaceMembers(with: wanted, now: now)
        let kept: [EndpointAddress] = membership.kept
        for entry in entries where !entry.isSeed && !kept.contains(entry.address) { remove(entry.id) }
        for address in wanted { add(address, isSeed: false, priority: 0, now: now) }
        if kept != stored { store() }
    }

    /// The addresses to use: for a member that serves already under an address that is known, that one.
    private func addresses(in listing: MemberListing, toldBy asked: EndpointAddress?) -> [EndpointAddress] {
        var wanted: [EndpointAddress] = []
        // One too many is enough to refuse the list.
        for member in listing.members where wanted.count <= EndpointAddress.mostEndpoints {
            let known = entries.first { $0.health.condition == .up && $0.health.report?.memberID == member.id }
            if let known, known.isSeed || member.clientAddresses.contains(known.address) {
                if !wanted.contains(known.address) { wanted.append(known.address) }
                continue
            }
            for address in member.clientAddresses.prefix(EndpointAddress.mostEndpoints + 1) where !wanted.contains(address) {
                // A member that advertises its loopback address means its own machine, not this one.
                if address.isLoopback, asked?.isLoopback != true { continue }
                wanted.append(address)
            }
        }
        return wanted
    }

    /// The file or DNS named these endpoints. An empty list changes nothing.
    public mutating func seedsChanged(_ seeds: [Seed], now: Instant) {
        defer { settle(now) }
        guard !seeds.isEmpty else {
            return note(.refreshRefused(reason: "the list of endpoints is empty"))
        }
        guard seeds.count <= EndpointAddress.mostEndpoints else {
            return note(.refreshRefused(reason: "the list has more than \(EndpointAddress.mostEndpoints) endpoints"))
        }
        let addresses = seeds.map(\.address)
        for entry in entries where entry.isSeed && !addresses.contains(entry.address) {
            if membership.members.contains(entry.address) {
                if let index = index(of: entry.id) { entries[index].isSeed = false }
            } else {
                remove(entry.id)
            }
        }
        for seed in seeds { add(seed.address, isSeed: true, priority: seed.priority, now: now) }
        membership.seeds = addresses
        refreshSoon(now)
        store()
    }

    mutating func store() {
        want(
            .store(
                KnownCluster(
                    clusterID: pin.isProvisional ? nil : clusterID, seeds: membership.seeds, members: membership.kept,
                    replaced: pin.replaced)
            ))
    }
}
