import Bytes
import ClusterIdentity
import Enrolment
import Host
import Records

/// Shares the cluster record and the revoked names between members, outside Raft. A member only fetches, and only from servers whose
/// certificates it verifies, so no request from the network can change its state. See docs/design/cluster-identity.md.
public struct StateSharing: Sendable {
    public typealias OfferRequest = (ticket: Int, query: String, isAuthenticated: Bool)

    public enum Event: Sendable {
        /// The first event, with the members in the data directory.
        case start([MemberRecord])
        /// About once a second, after ``Effect/opened``.
        case tick(SharingMember.View, now: Instant)
        case read(SharedFiles)
        /// The error is that of the revocations. The other files are tried again anyway.
        case wrote(error: String?)
        /// The body of a successful response, or nil.
        case offer(from: UInt64, JSON?)
        case names(from: UInt64, Result<HolderReport, EnrolmentError>)
        case offerRequest(OfferRequest)
        /// The keys that the members' hosts have presented, by ID or name, and those of their proxies that are in use.
        case sawKeys([String: Set<String>], connectedProxies: Set<String>)
        case request(RevocationRequest, ticket: Int)
    }

    public enum Effect: Equatable, Sendable {
        case read
        case write(SharedFiles.Changes)
        /// At the member's peer URLs.
        case fetchOffer(MemberRecord, query: String, timeout: Instant.Span)
        /// At its client URLs, on a new connection. Only there do earlier releases serve the names.
        case fetchNames(MemberRecord)
        case enforce(Revocations, added: [String])
        case enforceKeys(Set<String>)
        case respond(ticket: Int, status: Int, JSON)
        /// The files have been updated once.
        case opened
        /// Every other member has been tried once, so clients may be served.
        case caughtUp
        case replacesCorruptRecord
        case warn(String)
    }

    private enum Phase { case opening, opened, catchingUp, running }
    private enum Route { case offer, names }

    private struct Peer {
        var member: MemberRecord
        /// nil unless it has sent one in its last response.
        var record: ClusterRecord?
        var digest: String = ""
        var due: Instant = Instant(nanoseconds: 0)
        /// The requests of the present round whose responses are still needed.
        var awaited: Set<Route> = []
        var hasTriedNames: Bool = false
        var isAwaitedForStart: Bool = false
    }

    public static let timeout: Instant.Span = .seconds(2)
    /// The other member releases a held request at one of its ticks.
    private static let heldTimeout: Instant.Span = .seconds(OfferRequests.holdSeconds + 3)
    /// The shortest time between two requests to one member. An idle peer connection is closed after four seconds.
    private static let fetchInterval: Instant.Span = .milliseconds(1_500)
    private static let readInterval: Instant.Span = .milliseconds(4_500)
    /// Further requests are refused.
    private static let mostRequests: Int = 64

    private var offer: SharingOffer
    private var requests: OfferRequests = OfferRequests()
    /// Of the last tick.
    private var now: Instant = Instant(nanoseconds: 0)
    private let member: SharingMember
    private var phase: Phase = .opening
    private var view: SharingMember.View = .init(members: [], isReady: false, isLeader: false)
    private var revocations: Revocations
    private var hostKeys = HostKeys()
    /// A host whose proxy is connected is still in use.
    private var connectedProxies: Set<String> = []
    private var enforcing: EnforcingMembers = EnforcingMembers()
    private var peers: [Peer] = []
    /// The members of the last run, which count until this one is ready.
    private var recorded: [MemberRecord] = []
    private var replacement: ClusterRecord?
    /// Kept in memory too, so that neither a failed write nor an old copy of the file enables a secret again.
    private var policy: PeerPolicy?
    private var isUsingDisk: Bool = false
    private var needsUpdate: Bool = false
    /// A failed write may have left a file that is readable, but not durable.
    private var hasFailedWrite: Bool = false
    private var nextRead: Instant = Instant(nanoseconds: 0)
    private var tickets: (waiting: [Int], storing: [Int]) = ([], [])
    private var effects: [Effect] = []

    /// - Parameter revocations: those that are enforced already.
    public init(_ member: SharingMember, revocations: Revocations) {
        (self.member, self.revocations) = (member, revocations)
        offer = SharingOffer(record: nil, revoked: revocations.names)
    }

    public mutating func handle(_ event: Event) -> [Effect] {
        switch event {
        case .start(let members): (view, needsUpdate) = (.init(members: members, isReady: true, isLeader: false), true)
        case .tick(let view, let now): tick(view, now)
        case .read(let files): update(files)
        case .wrote(let error): finishUpdate(error)
        case .offer(let id, let body): if let index = finish(.offer, of: id) { receive(body, at: index) }
        case .names(let id, let result): if let index = finish(.names, of: id) { receive(result, at: index) }
        case .offerRequest(let request): requests.add(request, now: now)
        case .sawKeys(let keys, let proxies):
            connectedProxies = proxies
            changeKeys { for (label, seen) in keys { $0.note(seen, of: label) } }
        case .request(let request, let ticket): accept(request, ticket)
        }
        if needsUpdate, !isUsingDisk {
            (needsUpdate, isUsingDisk) = (false, true)
            effects.append(.read)
        }
        for index in peers.indices where peers[index].awaited.isEmpty { peers[index].isAwaitedForStart = false }
        fetchOffers()
        effects += requests.release(offer, now: now)
        if phase == .catchingUp, !peers.contains(where: \.isAwaitedForStart) {
            phase = .running
            effects.append(.caughtUp)
        }
        return exchange(&effects, with: [])
    }

    // MARK: Other members

    private mutating func tick(_ fresh: SharingMember.View, _ now: Instant) {
        if fresh != view || now >= nextRead { (view, nextRead, needsUpdate) = (fresh, now + Self.readInterval, true) }
        self.now = now
        if view.isReady { recorded = [] }
        var seen: Set<UInt64> = [member.own.id]
        peers = (recorded + view.members).filter { seen.insert($0.id).inserted }.map { other in
            var peer: Peer = peers.first { $0.member.id == other.id } ?? Peer(member: other)
            // A new member has just announced its client URLs, so it is up now.
            if peer.member.clientURLs != other.clientURLs { peer.due = now }
            peer.member = other
            return peer
        }
        guard phase == .opened else { return }
        fetchOffers()
        phase = .catchingUp
    }

    private mutating func fetchOffers() {
        for index in peers.indices where peers[index].awaited.isEmpty && peers[index].due <= now {
            (peers[index].due, peers[index].hasTriedNames) = (now + Self.fetchInterval, false)
            peers[index].isAwaitedForStart = phase == .opened
            var target: MemberRecord = peers[index].member
            target.peerURLs.removeAll { !member.verifiesPeers || !$0.hasPrefix("https://") }
            if !target.peerURLs.isEmpty {
                peers[index].awaited.insert(.offer)
                let digest: String = peers[index].digest
                effects.append(
                    .fetchOffer(
                        target, query: SharingOffer.query(after: digest),
                        timeout: digest.isEmpty ? Self.timeout : Self.heldTimeout))
            }
            // A start does not wait for one timeout after the other.
            if target.peerURLs.isEmpty || phase == .opened { fetchNames(at: index) }
        }
    }

    private mutating func fetchNames(at index: Int) {
        guard member.issuesCertificates, !peers[index].hasTriedNames else { return }
        peers[index].hasTriedNames = true
        peers[index].awaited.insert(.names)
        effects.append(.fetchNames(peers[index].member))
    }

    /// The index of the peer; nil if it is no longer a member, or if the response is no longer needed.
    private mutating func finish(_ route: Route, of id: UInt64) -> Int? {
        guard let index = peers.firstIndex(where: { $0.member.id == id }) else { return nil }
        return peers[index].awaited.remove(route).map { _ in index }
    }

    private mutating func receive(_ body: JSON?, at index: Int) {
        let digest: String = body?.text(of: "digest") ?? ""
        if digest.isEmpty || digest != peers[index].digest {
            let record: ClusterRecord? = (digest.isEmpty ? body : body?["record"]).flatMap(ClusterRecord.init)
            needsUpdate = needsUpdate || record != peers[index].record
            if let record { changeKeys { $0.merge(record.hostKeys) } }
            (peers[index].record, peers[index].digest) = (record, "")
            // It runs an earlier release, or only its peer port is out of reach.
            guard !digest.isEmpty, let names = body?["revoked"]?.list(\.string) else { return fetchNames(at: index) }
            if merge(names), digest.allSatisfy(\.isHexDigit) { peers[index].digest = digest }
        }
        peers[index].awaited = []
        noteEnforcement(at: index, failure: nil)
    }

    private mutating func receive(_ report: Result<HolderReport, EnrolmentError>, at index: Int) {
        switch report {
        case .failure(let error): noteEnforcement(at: index, failure: error)
        case .success(let report):
            merge(report.revoked)
            changeKeys { $0.merge(revoked: report.revokedKeys ?? []) }
            peers[index].isAwaitedForStart = false
            noteEnforcement(at: index, failure: nil)
        }
    }

    private mutating func noteEnforcement(at index: Int, failure: EnrolmentError?) {
        // Members that have never started look alike.
        guard case let urls = peers[index].member.clientURLs, !urls.isEmpty else { return }
        let before: EnforcingMembers = enforcing
        enforcing.note(urls, failure: failure)
        needsUpdate = needsUpdate || enforcing != before
    }

    // MARK: Revocations

    @discardableResult
    private mutating func merge(_ names: some Sequence<String>) -> Bool {
        var merged: Revocations = revocations
        do { try merged.merge(names) } catch {
            effects.append(.warn(error.description))
            return false
        }
        enforce(merged)
        return true
    }

    /// Before the names are stored, so that a full disk delays neither their enforcement nor their spread.
    private mutating func enforce(_ merged: Revocations) {
        guard merged != revocations else { return }
        effects.append(.enforce(merged, added: merged.names.subtracting(revocations.names).sorted()))
        (revocations, offer, needsUpdate) = (merged, SharingOffer(record: offer.record, revoked: merged.names), true)
    }

    private mutating func changeKeys(_ change: (inout HostKeys) -> Void) {
        let before: HostKeys = hostKeys
        change(&hostKeys)
        hostKeys.update(members: view.members, own: member.key)
        guard hostKeys != before else { return }
        if hostKeys.revoked != before.revoked { effects.append(.enforceKeys(hostKeys.revoked)) }
        needsUpdate = true
    }

    private mutating func accept(_ request: RevocationRequest, _ ticket: Int) {
        var merged: Revocations = revocations
        do throws(EnrolmentError) {
            guard tickets.waiting.count < Self.mostRequests else { throw EnrolmentError("the member is waiting for its disk") }
            switch request {
            case .revoke(let name): try merged.add([name])
            case .revokeHost(let label):
                changeKeys { [members = view.members, connectedProxies] in
                    $0.revoke(label, sparing: connectedProxies, members: members)
                }
            case .restore(let record):
                try merged.merge(record.revoked)
                changeKeys { $0.merge(record.hostKeys) }
                replacement = record
                policy?.disableKeys(as: record.policy)
            case .admit(let changed): policy = changed.merging(policy)
            }
        } catch { return effects.append(Self.response(to: ticket, error: error.description)) }
        enforce(merged)
        tickets.waiting.append(ticket)
        needsUpdate = true
    }

    private static func response(to ticket: Int, error: String?) -> Effect {
        .respond(ticket: ticket, status: error == nil ? 200 : 409, .strings(error.map { ["error": $0] } ?? [:]))
    }

    // MARK: Files

    private mutating func update(_ files: SharedFiles) {
        if phase == .opening {
            enforcing = files.enforcing
            // After a recovery or a replacement, the record has this member under its former ID.
            recorded = ((files.intactRecord?.members ?? []) + view.members).filter { $0.peerURLs != member.own.peerURLs }
        } else if view.isReady {
            // A new member announces its client URLs after its first offer.
            for index in peers.indices where !peers[index].digest.isEmpty { noteEnforcement(at: index, failure: nil) }
            enforcing.keep(only: peers.map(\.member.clientURLs))
        }
        merge((files.revocations?.names ?? []).union(files.intactRecord?.revoked ?? []))
        changeKeys { $0.merge(files.intactRecord?.hostKeys ?? HostKeys()) }
        (tickets, needsUpdate) = (([], tickets.waiting), false)
        var changes: SharedFiles.Changes = SharedFiles.Changes()
        if files.revocations != revocations || hasFailedWrite { changes.revocations = revocations }
        if files.enforcing != enforcing { changes.enforcing = enforcing }
        if var stored = usableRecord(files) {
            stored.policy = policy?.merging(stored.policy) ?? stored.policy
            // Members that have not been tried yet count as silent.
            let others: [ClusterRecord?] = peers.map(\.record) + (phase == .running && view.isReady ? [] : [nil])
            var record: ClusterRecord = member.updating(stored, view, files, others: others)
            (record.revoked, record.hostKeys) = (revocations.names, hostKeys)
            policy = record.policy
            policy?.update(from: record)
            record.policy = policy
            if record.origin != files.origin?.finished { changes.origin = record.origin }
            if record != files.intactRecord { changes.record = record }
            // With this host's own backup settings, so that settings which all hosts have dropped do not circulate for ever.
            (record.backup, record.revoked, record.settings) = (files.backup ?? stored.backup, [], [:])
            if record != offer.record { offer = SharingOffer(record: record, revoked: revocations.names) }
        }
        if changes == SharedFiles.Changes() { finishUpdate(nil) } else { effects.append(.write(changes)) }
    }

    private mutating func usableRecord(_ files: SharedFiles) -> ClusterRecord? {
        // A member that has joined since the damage has no name in its copy, and a leader that took it would rename the cluster.
        let copies: [ClusterRecord] = peers.compactMap(\.record)
        let other: ClusterRecord? = replacement.take() ?? copies.first { !$0.name.isEmpty || copies.count == peers.count }
        switch files.record {
        case .missing: return ClusterRecord()
        case .intact(let record): return record
        case .corrupt(let reason):
            effects.append(other == nil ? .warn(reason) : .replacesCorruptRecord)
            return other
        case .unreadable(let reason):
            effects.append(.warn(reason))
            return nil
        }
    }

    private mutating func finishUpdate(_ error: String?) {
        let reason: String? = error.map { "the member enforces the revocation, but cannot store it yet: " + $0 }
        effects += tickets.storing.map { Self.response(to: $0, error: reason) }
        (tickets.storing, isUsingDisk, hasFailedWrite) = ([], false, error != nil)
        guard phase == .opening else { return }
        phase = .opened
        effects.append(.opened)
    }
}
