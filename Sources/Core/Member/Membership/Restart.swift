import Host
import MemberControl
import Raft

/// The member's side of `quorate restart`: holds a requested restart until it is safe.
struct Restart {
    /// The instants are those at which the attempt's permit was requested.
    private enum Step: Equatable {
        case idle
        case revalidating
        case requestingPermit(Instant)
        /// The leader grants no permits: see ``RestartTurns``.
        case checkingTurn(Instant)
        /// The configuration may have changed while the restart was pending.
        case validating(Instant)
        case restarting
    }

    private var step: Step = .idle
    /// What the restart is waiting for; nil while none is pending.
    private(set) var obstacle: Obstacle?

    mutating func request(_ output: inout TurnOutput) { if obstacle == nil { wait(for: .permit, &output) } }

    mutating func cancel(_ output: inout TurnOutput) {
        if step != .restarting, obstacle.take() != nil { output.events.append(.restartCanceled) }
    }

    /// The leader's clock has kept running, so a permit is that much older.
    mutating func hostWasSuspended(for span: Instant.Span) {
        let back = Instant.Span(nanoseconds: -span.nanoseconds)
        switch step {
        case .requestingPermit(let time): step = .requestingPermit(time + back)
        case .checkingTurn(let time): step = .checkingTurn(time + back)
        case .validating(let time): step = .validating(time + back)
        case .idle, .revalidating, .restarting: break
        }
    }

    mutating func tick(_ status: MemberStatus, now: Instant, _ output: inout TurnOutput) {
        guard step == .idle, let obstacle else { return }
        // A permit lowers the cluster's failure tolerance, so a member that cannot use one requests none.
        guard obstacle == .configuration else { return requestPermit(status, now: now, &output) }
        begin(.revalidating, .validateConfiguration, &output)
    }

    mutating func handle(
        _ answer: MemberAnswer, unixSeconds: UInt64, _ status: MemberStatus, _ raft: inout RaftNode, now: Instant,
        _ output: inout TurnOutput
    ) {
        let finished = exchange(&step, with: .idle)
        guard obstacle != nil else { return }
        switch (finished, answer) {
        case (.revalidating, .done): requestPermit(status, now: now, &output)
        case (.requestingPermit(let time), .done): begin(.validating(time), .validateConfiguration, &output)
        case (.requestingPermit, .deferred(.unsupported)): begin(.checkingTurn(now), .leader(.clusterHealth), &output)
        case (.checkingTurn(let time), .clusterHealth(let health)):
            if let obstacle = RestartTurns.obstacle(for: status.memberID, health, unixSeconds: unixSeconds) {
                return wait(for: obstacle, &output)
            }
            begin(.validating(time), .validateConfiguration, &output)
        case (.validating(let time), .done):
            // The check and the announcement are one step, so that no stall can come between them.
            guard now - time <= RestartPermits.validity else { return wait(for: .permit, &output) }
            raft.announceStop()
            step = .restarting
            output.events.append(.restarting(interruptsService: status.restartInterruptsService))
        case (_, .deferred(let obstacle)): wait(for: obstacle, &output)
        default: wait(for: .noLeader, &output)
        }
    }

    private mutating func requestPermit(_ status: MemberStatus, now: Instant, _ output: inout TurnOutput) {
        guard status.canSurviveRestart else { return begin(.validating(now), .validateConfiguration, &output) }
        begin(.requestingPermit(now), .leader(.restartPermit(status.memberID)), &output)
    }

    private mutating func begin(_ next: Step, _ request: MembershipCall.Request, _ output: inout TurnOutput) {
        step = next
        output.call(request, for: .restart)
    }

    private mutating func wait(for new: Obstacle, _ output: inout TurnOutput) {
        if exchange(&obstacle, with: new) != new { output.events.append(.restartPending(new)) }
    }
}

extension MemberStatus {
    fileprivate var canSurviveRestart: Bool { ClusterHealth.survivesRestart(voters: membership.members.count { !$0.isLearner }) }
    public var restartInterruptsService: Bool { !isLearner && !canSurviveRestart }
}
