import Host
import MVCC
import StateMachine
import WAL

/// What a member does before a stop in good order. A directory that was stopped like that can be given to etcd as it is.
///
/// etcd misreads checkpoints of leases (see ``LeaseDuties``), so they are cleared through the log. The leader of the
/// others goes on counting, and writes them again. A member that is alone keeps them for its next start where etcd does not look.
struct StopPreparation {
    fileprivate enum Step: Equatable {
        /// The others can learn from now on that this member is about to leave.
        case announcing
        /// Whether there are members of etcd, for then there is nothing to clear.
        case asking
        /// Every lease gets its whole time in the log.
        case clearing
        /// The page file takes all that was applied, and what is left of the leases in truth: copies of it are backups.
        case committing(group: UInt64)
        case done
    }

    /// How long a member of several waits for the others, if they are near.
    private static let patience = Instant.Span.seconds(2)

    /// It only goes on, from one case to a later one.
    fileprivate var step = Step.announcing
    fileprivate let deadline: Instant
    /// A request to clear checkpoints was made.
    private var hasProposed = false
    /// Such requests that were applied with nothing left to clear.
    private var idleRounds = 0

    init(now: Instant, allowance: Instant.Span) { deadline = now + StopPreparation.patience + allowance }

    var isDone: Bool { step == .done }

    /// When to look again, should nothing arrive.
    func nextWake(_ now: Instant) -> Instant {
        switch step {
        case .announcing, .clearing: now + .milliseconds(1)
        case .asking, .committing, .done: now + .milliseconds(20)
        }
    }

    mutating func pageFileHolds(_ group: UInt64) {
        if case .committing(let awaited) = step, awaited <= group { step = .done }
    }

    /// A leader's snapshot brought another page file, whose groups are counted anew.
    mutating func pageFileReplaced() {
        if case .committing = step { step = .committing(group: 1) }
    }

    /// One more request to clear checkpoints is due. False after two that found nothing to clear: what the leader wrote before it applied
    /// the first of them is before the second in the log. From the first on it writes nothing until everybody has named itself Quorate
    /// anew, which this member does no longer.
    fileprivate mutating func beginRound(isClear: Bool) -> Bool {
        if hasProposed, isClear { idleRounds += 1 }
        hasProposed = true
        return idleRounds < 2
    }
}

extension Member {
    /// Prepares for a stop: call turns until ``TurnOutput/isReadyToStop``, or as long as the stop may take. Clients are to be gone already.
    public func prepareToStop(now: Instant) {
        raft.announceStop()
        if stopPreparation == nil { stopPreparation = StopPreparation(now: now, allowance: stopAllowance) }
    }

    /// How much longer a stop may take among distant members. A version query on a new connection needs up to four round trips, and each
    /// of three proposals needs two.
    public var stopAllowance: Instant.Span {
        let farthest: Instant.Span = others.compactMap { peers.linkTimes($0).shortest }.max() ?? .seconds(0)
        return Instant.Span(nanoseconds: 10 * min(farthest, Instant.Span.seconds(1)).nanoseconds)
    }

    func continueStopPreparation(now: Instant) {
        guard var work = stopPreparation else { return }
        defer { stopPreparation = work }
        switch work.step {
        case .committing, .done: return
        case .announcing, .asking, .clearing: break
        }
        if !machine.leases.isEmpty {
            guard isOnlyVoter ? storeCheckpoints(&work, now: now) : clearCheckpointsAmongOthers(&work, now: now) else { return }
        }
        // A leader's database that is taking the page file's place holds what there is to hold.
        guard !awaitsStateMachine, pageFile.due != nil || machine.store.hasChanges else {
            work.step = .done
            return
        }
        work.step = .committing(group: pageFile.nextGroup)
        pageFile.commitNow(now)
    }

    /// Whether the log says that every lease has its whole time, and what they have in truth is put aside.
    private func storeCheckpoints(_ work: inout StopPreparation, now: Instant) -> Bool {
        guard raft.role == .leader, machine.leases.isLeading else { return true }
        work.step = .clearing
        if ownProposals.load(.clearAll) == 0 { clearCheckpoints() }
        guard !machine.leases.hasCheckpoints, raft.applied == raft.lastIndex, machine.store.groupsInFlight == 0
        else { return false }
        let checkpoints = LeaseCheckpoints(index: machine.appliedIndex, items: machine.leases.checkpointsAtStop(now: now))
        machine.store.put(.meta, key: MetaKey.leaseCheckpoints, value: checkpoints.encoded)
        return true
    }

    /// Whether checkpoints are cleared, or cannot be.
    private func clearCheckpointsAmongOthers(_ work: inout StopPreparation, now: Instant) -> Bool {
        guard raft.leader != 0, now < work.deadline else { return true }
        switch work.step {
        case .announcing:
            work.step = .asking
            membership.forgetImplementations()
        case .asking:
            if others.contains(where: { implementation(of: $0) == .other }) { return true }
            if others.allSatisfy({ implementation(of: $0) != nil || !peers.isConnected($0) }) {
                work.step = .clearing
            } else if membership.mayAskVersions(now) {
                membership.askVersions(machine.membership, peers, now: now, &output)
            }
        case .clearing, .committing, .done:
            guard !ownProposals.hasCheckpoints else { return false }
            let isClear = !machine.leases.hasCheckpoints
            guard work.beginRound(isClear: isClear) else { return true }
            if isClear { propose(.clearAll([])) } else { clearCheckpoints() }
        }
        return false
    }

    /// After the last turn: writes what the log has not written yet, the commit index above all, and gives its locks back.
    ///
    /// Without it, whoever trusts the log's commit index alone, as backups and `--force-new-cluster` do, would drop entries that
    /// clients were told of.
    public func close() throws(MemberFailure) {
        do throws(WALError) { try log.close() } catch { throw .log(error) }
    }
}
