import Host
import Raft

/// A leader's last sync of new entries in a turn. The next turn compares it with the followers' acknowledgements.
struct LeaderSync {
    /// When the entries were sent to the followers.
    let sentAt: Instant
    let duration: Instant.Span
    let term: Term
    let lastIndex: LogIndex
}

extension Member {
    /// Call it right after `entries` were appended to the WAL.
    ///
    /// - Parameters:
    ///   - sentAt: the time before they were sent to the followers; nil if there was no sync.
    ///   - began: the time before they were appended; nil if there was no sync.
    func recordSync(of entries: [Entry], sentAt: Instant?, began: Instant?) {
        guard let syncTiming, let sentAt, let began else { return }
        let duration = syncTiming.now() - began
        diskReports.recordOwnSync(duration)
        guard raft.role == .leader, let last = entries.last else { return }
        leaderSync = LeaderSync(sentAt: sentAt, duration: duration, term: raft.term, lastIndex: last.index)
        appendPacing.synced(through: last.index, duration: duration, now: began + duration)
    }

    private func compareWithFollowers(_ sync: LeaderSync) {
        var acknowledgedAfter: [MemberID: Instant.Span] = [:]
        if sync.duration >= SlowLeaderDetector.slowSync, let times = syncTiming?.acknowledgements() {
            for voter in confState.voters where voter != settings.memberID {
                acknowledgedAfter[voter] = times.time(of: voter, reaching: sync.lastIndex, term: sync.term).map {
                    $0 - sync.sentAt
                }
            }
        }
        let quorum = confState.voters.count / 2 + 1
        slowLeader.record(
            .init(began: sync.sentAt, duration: sync.duration, acknowledgedAfter: acknowledgedAfter, quorum: quorum))
    }

    /// Call it before a turn accepts proposals: another slow sync would use up the election timeout that Raft allows for a transfer.
    func transferLeadershipIfDiskIsSlow(now: Instant) {
        guard let sync = leaderSync.take(), sync.term == raft.term else { return }
        compareWithFollowers(sync)
        guard slowLeader.hasEvidence, stopPreparation == nil, raft.status.transferTarget == 0,
            let health = clusterHealth(now: now)
        else { return }
        let slower = diskReports.slowerFollowers
        var candidates: [MemberID: Int] = [:]
        for voter in health.voters where voter.state == .healthy && !slower.contains(voter.id) {
            candidates[voter.id] = placement.rank(of: voter.zone)
        }
        guard let handover = slowLeader.handover(among: candidates, now: now) else { return }
        writeCheckpointsBeforeTransfer(now: now)
        guard (try? raft.transferLeadership(to: handover.target, now: now)) != nil else { return }
        output.events.append(.slowDiskHandover(handover))
    }
}
