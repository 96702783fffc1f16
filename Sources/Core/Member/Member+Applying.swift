import EtcdAPI
import Host
import MVCC
import Raft
import Records
import StateMachine

/// Committed entries on their way into the state machine.
extension Member {
    /// Why this member cannot go on with the version that the cluster agreed on, nil where it can: earlier ones replicate what it does not
    /// apply.
    private var refusalOfAgreedVersion: String? {
        guard let version = machine.membership.clusterVersion, version < ClusterVersion(3, 5),
            version != ClusterVersionRule.undecided,
            settings.behavesAs.misfit(with: version) != nil
        else { return nil }
        return "the cluster version is \(version), but this member behaves as \(settings.behavesAs.line)"
    }

    func apply(_ entries: [Entry], now: Instant) throws(MemberFailure) {
        guard let last = entries.last else { return }
        beginLongStep(applying: entries)
        let committed = settings.meter?.now()
        var began = committed
        for entry in entries {
            onApplying?(entry)
            ownSnapshots.applied(entry)
            if entry.kind == .normal {
                try applyNormal(entry, now: now, committed: committed, &began)
            } else {
                try applyChange(entry, now: now)
            }
        }
        raft.applied(through: last.index)
        pageFile.commit(by: now + settings.commitInterval)
    }

    /// `began`: when this application begins, for measurements; then when it ended.
    private func applyNormal(_ entry: Entry, now: Instant, committed: Instant?, _ began: inout Instant?) throws(MemberFailure) {
        // A new leader's first entry: from here on its leases count, and it may serve reads of its own term.
        if entry.data.isEmpty, raft.role == .leader, entry.term == raft.term, integrity.hold == nil { promoteLeases() }
        let applied: Applied
        do throws(ApplyFailure) {
            applied = try machine.apply(entry, now: now) { waiting.contains($0) || waiting.doubtful.contains($0) }
        } catch {
            throw .apply(error)
        }
        queued.window.applied(applied.requestID)
        if let meter = settings.meter, let since = began, let request = applied.request {
            began = meter.applied(request, succeeded: applied.reply?.isRefusal == false, since: since)
            if let ttl = applied.grantedTTL { meter.granted(leaseTTL: ttl) }
        }
        for effect in applied.effects { try carryOut(effect, of: applied, index: entry.index) }
        answer(applied, during: committed.flatMap { start in began.map { (start, $0) } })
    }

    private func carryOut(_ effect: ApplyEffect, of applied: Applied, index: LogIndex) throws(MemberFailure) {
        switch effect {
        case .raiseNoSpace where waiting.contains(applied.requestID): propose(.raiseNoSpace)
        case .raiseNoSpace: deferredNoSpace.writeDidNotFit(&output)
        case .attributesPublished(let member, let claimsLockKeys):
            integrity.takeCheckpoint(of: machine)
            membership.lockClaims.published(by: member, claims: claimsLockKeys)
        case .authenticationSwitched:
            output.events.append(.authenticationSwitched(isOn: machine.isAuthenticationEnabled))
        case .token(let event): output.tokens.append(event)
        case .clusterVersionChanged:
            // Older entries may set a version that is refused now, as in directories of etcd 3.4.
            if index > startup.lastIndex, let reason = refusalOfAgreedVersion {
                throw .apply(.entry(UnappliableEntry(index: index, reason: reason)))
            }
            let version = machine.membership.clusterVersion
            ownSnapshots.clusterVersionChanged(to: version, at: index)
            output.events.append(.clusterVersion(version))
        case .checkpointsApplied: checkpointsApplied(by: applied.requestID)
        case .alarmRaised(let alarm):
            output.events.append(.alarmRaised(alarm))
            integrity.alarmRaised(machine)
        case .alarmLifted(let alarm): output.events.append(.alarmLifted(alarm))
        case .v2WritePassedOver(let path): output.events.append(.v2WritePassedOver(path: path, index: index))
        }
    }

    /// - Parameter during: from the beginning of its batch to the end of its application, if that is measured.
    func answer(_ applied: Applied, during: (start: Instant, end: Instant)? = nil) {
        guard applied.requestID != 0 else { return }
        guard let reply = applied.reply else { return waiting.forbidResend(of: applied.requestID) }
        if let own = ownProposals.finish(applied.requestID) { finished(own, reply) }
        if integrity.hold != nil, waiting.contains(applied.requestID), integrity.withholds(applied, machine) {
            return waiting.forbidResend(of: applied.requestID)
        }
        if let address = waiting.doubtful.take(applied.requestID) { return output.answers.append((address, .applied(reply))) }
        guard let request = waiting.take(applied.requestID) else { return }
        progress.writeCompleted()
        if let during, let timing = request.timing, during.end > timing.reportedAfter {
            let syncing = Instant.Span(nanoseconds: leadership.totalSyncTime.nanoseconds &- timing.synced.nanoseconds)
            let times = ProposalTimes(proposed: timing.proposed, syncing: syncing, committed: during.start)
            output.answers.append((request.reply, .times(times)))
        }
        if request.afterCompaction, machine.store.isCompacting, case .response = reply {
            compactor.addWaiter(request.reply, .applied(reply), revision: machine.store.compactRevision)
        } else {
            output.answers.append((request.reply, .applied(reply)))
        }
    }

    private func finished(_ request: OwnRequest, _ reply: ApplyReply) {
        switch request {
        case .publish:
            raft.ownProposalWasApplied()
            membership.published()
            progress.published()
            integrity.compareAtLastCheckpoint(integrityContext)
        case .revokeLease: if case .response = reply { machine.counts.leasesExpired += 1 }
        default: break
        }
    }

    private func applyChange(_ entry: Entry, now: Instant) throws(MemberFailure) {
        if let reason = ForeignContents.refusal(of: entry) {
            throw .apply(.entry(UnappliableEntry(index: entry.index, reason: reason)))
        }
        let change: ConfigurationChange
        do { change = try ConfigurationChange(decoding: entry.kind, entry.data) } catch {
            throw .apply(.entry(UnappliableEntry(index: entry.index, reason: "a configuration change: \(error)")))
        }
        let before = machine.membership.members
        let result = machine.applyMembership(change, index: entry.index, term: entry.term)
        let changes = MemberChange.list(before: before, after: machine.membership.members)
        // A change that is refused is none to raft either.
        if case .success = result {
            do throws(RaftError) { confState = try raft.applyConfigurationChange(change, now: now) } catch { throw .raft(error) }
        }
        if machine.membership.isRemoved(settings.memberID) {
            membership.noticeRemoval(now: now)
            leadership.beganTransfer(to: raft.status.transferTarget, .removed)
        }
        output.events.append(.membershipChanged(changes))
        clearCheckpointsForNewMembers()
        guard let request = waiting.take(change.id) else { return }
        switch result {
        case .success:
            if changes.contains(where: { $0.kind == .promoted }) { output.events.append(.promotionAnswered(nil)) }
            output.answers.append((request.reply, .members(machine.membership.members)))
        case .failure(let refusal):
            if (try? MemberChangeContext(decodingJSON: change.context))?.isPromotion == true {
                output.events.append(.promotionAnswered(EtcdError(refusal)))
            }
            refuse(request.reply, EtcdError(refusal))
        }
    }
}
