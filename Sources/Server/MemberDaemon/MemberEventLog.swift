import EtcdAPI
import Host
import Member
import Raft
import Records
import Synchronization
import Telemetry
import WAL

/// Tells people and metrics what happened, in the words that tools wait for.
final class MemberEventLog: Sendable {
    private let log: Log
    private let metrics: MemberMetrics
    private let settings: MemberSettings
    private let heartbeats = LinePace()
    private let reads = LinePace()
    private let sizeRefusals: LinePace = LinePace()
    private let v2Writes = LinePace()
    private let known = Mutex(Known())

    private struct Known {
        var leader: MemberID = 0
        var version: ClusterVersion?
        var hasSavedSnapshot = false
    }

    init(_ log: Log, _ metrics: MemberMetrics, _ settings: MemberSettings, version: ClusterVersion?) {
        self.log = log
        self.metrics = metrics
        self.settings = settings
        known.withLock { $0.version = version }
    }

    private var id: LogValue { .id(settings.memberID) }
    private var clusterID: LogValue { .id(settings.clusterID) }

    func note(_ event: MemberEvent) {
        switch event {
        case .leadership(let change): note(change)
        case .leaderDown(let leader):
            log.warn(
                "leader closed its connections and refuses new ones; not waiting for the election timeout",
                ["local-member-id": id, "leader": .id(leader)])
        case .heartbeatLate(let member, let span): noteLateHeartbeat(to: member, by: span)
        case .readsTimedOut(let timeout):
            metrics.server.slowReadIndexes.increment()
            guard let leftOut = reads.next() else { return }
            log.warn(
                "timed out waiting for read index response (local node might have slow network)",
                ["timeout": .duration(.nanoseconds(timeout.nanoseconds)), "repeated": .uint(leftOut)])
        case .damageFound(let damage): log.note(damage)
        case .damagedFilesRewritten(true):
            metrics.server.automaticRepairs.labelled("rewritten").increment()
            log.warn("wrote new files in place of the damaged ones", ["local-member-id": id])
        case .damagedFilesRewritten(false):
            metrics.server.automaticRepairs.labelled("failed").increment()
            log.error("cannot allocate a WAL segment to replace the damaged one; check the free space", ["local-member-id": id])
        case .readQuestionFailed: metrics.server.readIndexesFailed.increment()
        case .ready:
            log.info(
                "published local member to cluster through raft",
                ["local-member-id": id, "cluster-id": clusterID, "local-member-attributes": .string(settings.name)])
            log.info("ready to serve client requests", [:])
        case .clusterVersion(let version): note(version)
        case .membershipChanged(let news): for one in news { note(one) }
        case .promotionAnswered(nil): metrics.server.learnerPromoteSuccesses.increment()
        case .promotionAnswered(let refusal?): metrics.server.learnerPromoteFailures.labelled(refusal.message).increment()
        case .promotionPending(.unsupported):
            let advice = "promote this learner by hand: etcdctl member promote \(MemberIdentity.text(settings.memberID))"
            log.warn("the leader does not support auto-promote", ["advice": .string(advice)])
        case .promotionPending(let obstacle): log.info("promotion is pending", ["reason": .string(obstacle.text)])
        case .replacementFinished: log.info("the replacement of the old member is complete", ["local-member-id": id])
        case .moveFinished: log.info("the membership has this member's new peer URLs", ["local-member-id": id])
        case .restartPending(let obstacle): log.info("a restart is pending", ["reason": .string(obstacle.text)])
        case .restartCanceled: log.info("the pending restart was canceled")
        case .restarting(let interruptsService):
            if interruptsService { log.warn("with fewer than three voters, the cluster is unavailable during this restart") }
        case .restartPermitted(let holder): log.info("granted a restart permit", ["member-id": .id(holder)])
        case .movingLeadership(let target, let zone):
            log.info("transferring leadership to a preferred zone", ["member-id": .id(target), "zone": .string(zone)])
        case .givingWay(let target, let evidence): noteGivingWay(to: target, evidence)
        case .leadershipTransfer(let target, let reason):
            metrics.server.leadershipTransfers.labelled(reason.rawValue).increment()
            log.info(
                "asked the successor to start its election",
                ["local-member-id": id, "member-id": .id(target), "reason": .string(reason.rawValue)])
        case .authenticationSwitched(let isOn):
            log.info(isOn ? "enabled authentication" : "disabled authentication", ["local-member-id": id])
        case .snapshotSaved(let index):
            known.withLock { $0.hasSavedSnapshot = true }
            log.info("saved snapshot", ["snapshot-index": .int(index)])
        case .logCompacted(let index): noteCompactedLog(index)
        case .compactingNearQuota(let revision, let newest, let inUse):
            let quota: Int64 = settings.quota ?? 0
            log.info(
                "compacting the oldest history because the database is near its quota",
                [
                    "compact-revision": .int(revision), "kept-revisions": .int(newest - revision), "in-use-bytes": .int(inUse),
                    "quota-size-bytes": .int(quota),
                ])
        case .compactionFinished(let outcome): note(outcome)
        case .sealingBegan: log.info("adding checksums to the page file")
        case .sealingEnded(let took):
            log.info("checksums cover the whole page file", ["took": .string("\(Int(took.seconds * 1000))ms")])
        case .defragmentationBegan(let size, let inUse):
            log.info("starting automatic defragmentation", ["file-bytes": .int(size), "in-use-bytes": .int(inUse)])
        case .defragmentationEnded(let size, let freed, let took, let lackedSpace):
            log.info(
                lackedSpace
                    ? "postponed automatic defragmentation: no space left on device"
                    : "finished automatic defragmentation",
                ["file-bytes": .int(size), "freed-bytes": .int(freed), "took": .duration(.nanoseconds(took.nanoseconds))])
        case .fileAtSizeLimit(let size, let inUse):
            guard let leftOut = sizeRefusals.next() else { return }
            log.warn(
                "refusing writes that would grow the database until its free pages are reclaimed; a snapshot may be holding them",
                ["size-bytes": .int(size), "in-use-bytes": .int(inUse), "repeated": .uint(leftOut)])
        case .alarmRaised(let alarm):
            log.warn("alarm raised", alarm.logFields)
            if alarm.alarm == .nospace {
                log.warn(
                    "writes are refused until space is freed: compact (and defragment etcd members), or raise --quota-backend-bytes"
                )
            }
        case .alarmLifted(let alarm): log.warn("alarm disarmed", alarm.logFields)
        case .v2WritePassedOver(let path, let index):
            guard let leftOut = v2Writes.next() else { return }
            log.error(
                "skipped a write through the v2 API: etcd members store it, but this member does not",
                ["path": .string(path), "index": .int(index), "repeated": .uint(leftOut)])
        case .dataCompared(let comparison): note(comparison)
        case .dataVerification(let result): VerificationLog(log: log, member: settings.memberID).note(result)
        case .abstentionBegan:
            log.warn(
                "this member may have lost records, and does not vote until it has caught up or heard from the other voters; "
                    + "if one is lost for good, see runbook/quorum-lost.md", ["local-member-id": id])
        case .abstentionEnded:
            log.info("this member has all that it may have acknowledged, and votes again", ["local-member-id": id])
        case .contradicted(let index):
            log.error(
                "the cluster has lost acknowledged writes; this member keeps them, and stops serving; see runbook/lost-writes.md",
                ["local-member-id": id, "index": .int(index)])
        case .forkFound(let fork) where fork.kind == .lostWrites:
            log.error(fork.text, ["local-member-id": id, "remote-peer-id": .id(fork.peer)])
        case .forkFound(let fork):
            log.error(
                "found a peer with a different history; see runbook/reverted-host.md",
                ["local-member-id": id, "remote-peer-id": .id(fork.peer), "error": .string(fork.text)])
        case .forkEnded(let fork): log.info("the peer with a different history is gone", ["remote-peer-id": .id(fork.peer)])
        case .repairBegan: log.warn("starting repair of this member's data", ["local-member-id": id])
        case .dataReplaced(let index):
            log.warn("replaced this member's data with another member's", ["local-member-id": id, "index": .int(index)])
        case .repairEnded(let end): note(end)
        case .snapshotReceived(let index):
            metrics.server.snapshotApplyInProgress.set(1)
            log.info("received a snapshot from the leader", ["snapshot-index": .int(index)])
        case .snapshotInstalled(let index):
            metrics.server.snapshotApplyInProgress.set(0)
            log.info("applied snapshot", ["snapshot-index": .int(index)])
        case .snapshotSent(let member, let index):
            log.info("sending merged snapshot", ["local-member-id": id, "to": .id(member), "snapshot-index": .int(index)])
        case .stalled(let span):
            log.error(
                "stalled for longer than an election timeout; checking with a quorum that this member still leads",
                ["local-member-id": id, "took": .string("\(Int(span.seconds * 1000))ms")])
        case .hangingCommitHandover(let target, let span):
            log.error(
                "transferring leadership because a commit to the page file hangs",
                ["local-member-id": id, "member-id": .id(target), "took": .duration(span.duration)])
        case .removed:
            log.error("the member has been permanently removed from the cluster", ["local-member-id": id])
            log.warn("data-dir used by this member must be removed", [:])
        }
    }

    // MARK: leadership

    private func note(_ change: LeadershipChange) {
        let before = known.withLock { known in
            defer { known.leader = change.leader }
            return known.leader
        }
        metrics.server.hasLeader.set(change.leader != 0)
        metrics.server.isLeader.set(change.role == .leader)
        if change.leader != 0, change.leader != before { metrics.server.leaderChangesSeen.increment() }
        let own = MemberIdentity.text(settings.memberID)
        let role = change.role == .preCandidate ? "pre-candidate" : "\(change.role)"
        log.info("\(own) became \(role) at term \(change.term)", ["logger": "raft"])
        if change.leader != before {
            let old = MemberIdentity.text(before)
            let new = MemberIdentity.text(change.leader)
            let what =
                if before == 0 {
                    "elected leader \(new)"
                } else if change.leader == 0 {
                    "lost leader \(old)"
                } else {
                    "changed leader from \(old) to \(new)"
                }
            log.info("raft.node: \(own) \(what) at term \(change.term)", ["logger": "raft"])
        }
        log.info(
            "raft state changed",
            ["local-member-id": id, "role": .string("\(change.role)"), "term": .int(change.term), "leader": .id(change.leader)])
    }

    private func noteGivingWay(to target: MemberID, _ evidence: SlowLeaderDetector.Evidence) {
        let text: String =
            switch evidence.cause {
            case .slowLink: "transferring leadership because this member's round trips are much slower than a follower's"
            case .unreachableFollower: "transferring leadership because a follower reaches voters that this member does not"
            case .cannotReplicate: "stepping down because this member's heartbeats arrive but its entries do not; check the MTU"
            default: "transferring leadership because this member's WAL syncs are much slower than its followers'"
            }
        log.warn(
            text,
            [
                "local-member-id": id, "member-id": .id(target), "reason": .string(evidence.cause.rawValue),
                "took": .duration(evidence.wait.duration),
                "follower-took": .duration(evidence.latencies[target]?.duration ?? .zero),
                "slow-for": .duration(evidence.slowFor.duration),
            ])
    }

    private func noteLateHeartbeat(to member: MemberID, by span: Instant.Span) {
        metrics.server.heartbeatSendFailures.increment()
        guard let leftOut = heartbeats.next() else { return }
        let interval = settings.heartbeatInterval.nanoseconds
        log.warn(
            "leader failed to send out heartbeat on time; took too long, leader is overloaded likely from slow disk",
            [
                "to": .id(member), "heartbeat-interval": .duration(.nanoseconds(interval)),
                "expected-duration": .duration(.nanoseconds(2 * interval)),
                "exceeded-duration": .duration(.nanoseconds(span.nanoseconds)), "repeated": .uint(leftOut),
            ])
    }

    // MARK: the cluster

    private func note(_ version: ClusterVersion?) {
        let before = known.withLock { known in
            defer { known.version = version }
            return known.version
        }
        guard version != before else { return }
        let text = version.map { "\($0.major).\($0.minor)" } ?? "not decided"
        if version != nil { metrics.server.clusterVersion.labelled(text).set(1) }
        if let before {
            metrics.server.clusterVersion.labelled("\(before.major).\(before.minor)").set(0)
            log.info(
                "updated cluster version",
                [
                    "cluster-id": clusterID, "local-member-id": id, "from": .string("\(before.major).\(before.minor)"),
                    "to": .string(text),
                ])
        } else {
            log.info(
                "set initial cluster version",
                ["cluster-id": clusterID, "local-member-id": id, "cluster-version": .string(text)])
        }
        log.info("enabled capabilities for version", ["cluster-version": .string(text)])
        log.info("cluster version is updated", ["cluster-version": .string(text)])
    }

    private func note(_ news: MemberChange) {
        let member = LogValue.id(news.member.id)
        let urls = LogValue.strings(news.member.peerURLs)
        switch news.kind {
        case .added:
            log.info(
                "added member",
                [
                    "cluster-id": clusterID, "local-member-id": id, "added-peer-id": member, "added-peer-peer-urls": urls,
                    "added-peer-is-learner": .bool(news.member.isLearner),
                ])
        case .promoted:
            log.info("promote member", ["cluster-id": clusterID, "local-member-id": id, "promoted-member-id": member])
        case .updated:
            log.info(
                "updated member",
                [
                    "cluster-id": clusterID, "local-member-id": id, "updated-remote-peer-id": member,
                    "updated-remote-peer-urls": urls,
                ])
        case .removed:
            log.info(
                "removed member",
                [
                    "cluster-id": clusterID, "local-member-id": id, "removed-remote-peer-id": member,
                    "removed-remote-peer-urls": urls, "removed-remote-peer-is-learner": .bool(news.member.isLearner),
                ])
        }
    }

    // MARK: data

    /// The log in memory is cut all the time; as with etcd, people hear of it once a snapshot.
    private func noteCompactedLog(_ index: LogIndex) {
        let isFirst = known.withLock { known in
            defer { known.hasSavedSnapshot = false }
            return known.hasSavedSnapshot
        }
        if isFirst {
            log.info("compacted Raft logs", ["compact-index": .int(index)])
        } else {
            log.debug("compacted Raft logs", ["compact-index": .int(index)])
        }
    }

    private func note(_ outcome: CompactionOutcome) {
        metrics.mvcc.compactRevision.set(outcome.revision)
        log.info(
            "finished scheduled compaction",
            [
                "compact-revision": .int(outcome.revision), "took": .duration(.nanoseconds(outcome.took.nanoseconds)),
                "hash": .int(outcome.hash ?? 0), "current-db-size-bytes": .int(outcome.size),
                "current-db-size": .size(outcome.size), "current-db-size-in-use-bytes": .int(outcome.sizeInUse),
                "current-db-size-in-use": .size(outcome.sizeInUse),
            ])
    }

    private func note(_ comparison: DataComparison) {
        switch comparison {
        case .same(let revision, let compactRevision):
            metrics.server.dataComparisons.labelled("same").increment()
            log.info(
                "successfully checked hash on whole cluster",
                ["revision": .int(revision), "compactRevision": .int(compactRevision)])
        case .skipped(let revision, let members):
            metrics.server.dataComparisons.labelled("incomplete").increment()
            let ids = members.map(MemberIdentity.text).joined(separator: ",")
            log.warn(
                "skipped revision in compaction hash check; was not able to check all peers",
                ["revision": .int(revision), "peer-ids": .string(ids)])
        case .different(let differences):
            for difference in differences { note(difference) }
            return
        }
        log.info("finished compaction hash check", ["number-of-hashes-checked": 1])
    }

    private func note(_ end: RepairEnd) {
        switch end {
        case .done(let source, let kept, let isConfirmed):
            log.warn(
                "repaired this member's data",
                [
                    "local-member-id": id, "source": .string(source), "old-data": .string(kept ?? ""),
                    "confirmed-by-majority": .bool(isConfirmed),
                ])
        case .notNeeded: log.info("this member's data needs no repair", ["local-member-id": id])
        case .failed(let reason):
            log.error("failed to repair this member's data", ["local-member-id": id, "error": .string(reason)])
        }
    }

    private func note(_ difference: DataDifference) {
        metrics.server.dataComparisons.labelled("different").increment()
        let verdict =
            switch difference.verdict {
            case .alarm: "raising the CORRUPT alarm"
            case .onlyReported: "no alarm, as that member is not Quorate (--corrupt-alarm-against-etcd)"
            case .undecided: "no alarm, as no majority has the same data"
            }
        log.error(
            "found a member with different data",
            [
                "local-member-id": id, "peer-id": .id(difference.member), "revision": .int(difference.revision),
                "compact-revision": .int(difference.compactRevision), "hash": .int(difference.hash),
                "expected-hash": .int(difference.expected), "verdict": .string(verdict),
            ])
    }
}

extension AlarmMember {
    fileprivate var logFields: KeyValuePairs<String, LogValue> {
        ["alarm": alarm == .corrupt ? "CORRUPT" : "NOSPACE", "from": .id(memberID)]
    }
}

extension Log {
    func note(_ damage: FileDamage) {
        error(
            "found a damaged file; check the disk",
            ["file": .string(damage.path), "offset": .int(damage.offset), "reason": .string(damage.reason)])
    }
}
