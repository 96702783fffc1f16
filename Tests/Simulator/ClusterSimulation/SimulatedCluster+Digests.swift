import Host
import MVCC
import Member
import Raft

/// The digests that members exchange in order to verify their data.
extension SimulatedCluster {
    /// The other member, if it would respond to a request now.
    func reachable(_ other: MemberID, from id: MemberID) -> SimulatedMember? {
        guard !network.isBlocked(id, other), !network.isBlocked(other, id) else { return nil }
        return runningMember(other).flatMap { $0.pausedUntil <= now ? $0 : nil }
    }

    func responseTime() -> Instant.Span { Instant.Span(nanoseconds: Int64.random(in: 1_000_000...20_000_000, using: &random)) }

    /// What the peer port returns; for the member itself, what it computes.
    func digest(of other: MemberID, _ query: DigestQuery, for id: MemberID) -> DigestResponse {
        guard let published = other == id ? member(id).published : reachable(other, from: id)?.published else {
            return .unreachable(reason: "no response")
        }
        var digest = DataDigest(keys: nil, copiedFrom: published.status.integrity.copiedFrom)
        do throws(StoreError) {
            if let index = query.index {
                return published.digest(at: index, try sharedHashes(of: member(other), at: index, published))
            }
            if other != id { digest.keys = published.status.storedHash(at: query.revision) }
            if digest.keys == nil { digest.keys = try published.view.hashKeyValues(at: query.revision) }
        } catch {
            if error != .compacted { return error == .futureRevision ? .behind : .unreachable(reason: "\(error)") }
        }
        return .digest(digest)
    }

    private func sharedHashes(of member: SimulatedMember, at index: LogIndex, _ published: Published) throws(StoreError)
        -> KeyValueHashing.Hashes?
    {
        guard let revision = published.revisionToHash(at: index) else { return nil }
        let state = SharedHashes<KeyValueHashing.Hashes>.State(published.view, at: revision)
        if let known = member.hashes.computation(of: state, isSuspect: published.status.isRaised(.corrupt), now: now) {
            return known
        }
        var hashing = try KeyValueHashing(published.view, at: revision, withHistory: true)
        let hashes = try hashing.finish()
        member.hashes.began(hashes, of: state, now: now)
        member.hashes.ended(state, now: now + .milliseconds(5))
        return hashes
    }

    /// Unlike other reports these are never dropped, because the member waits for each.
    func queryDigests(_ query: DigestQuery, for member: SimulatedMember) {
        let life = member.life
        // Rounds without a checkpoint are slower, because they yield to clients.
        let slow: Instant.Span? =
            query.index == nil ? Instant.Span(nanoseconds: Int64.random(in: 1_000_000...200_000_000, using: &random)) : nil
        for other in query.members {
            let response = digest(of: other, query, for: member.id)
            schedule(after: slow ?? responseTime()) { [unowned self, unowned member] in
                guard member.life == life, let process = member.process else { return }
                if other == member.id, case .unreachable = response {
                    return try died(
                        member, "its data cannot be read", failures: process.injectedFailuresAtStart, cause: .store("unreadable"))
                }
                process.inbox.reports.append(.digest(round: query.round, from: other, response))
                scheduleTurn(member, at: now)
            }
        }
    }

    /// Ends the process as a daemon does after this verdict.
    func end(_ member: SimulatedMember, after verification: DataVerification) throws {
        guard member.hasDamagedPageFile else { throw Violation("false-alarm", "m\(member.id): \(verification)") }
        member.failure = "found data inconsistency with peers"
        try stop(member.id)
        if verification.outcome == .repair { try recover(member, from: .store("it differs")) }
    }
}
