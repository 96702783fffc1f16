/// Decides whether to raise NOSPACE after another member's write did not fit.
///
/// A member that is catching up applies old writes, whose data the cluster may have deleted since. So it first catches up and finishes
/// its compaction, and raises the alarm only if its page file is still nearly full.
struct DeferredNoSpace {
    private enum Step { case idle, catchingUp, compacting, committing, measured }

    private var step: Step = .idle

    mutating func writeDidNotFit(_ output: inout TurnOutput) {
        guard step == .idle else { return }
        step = .catchingUp
        output.call(.local(.readIndex), for: .deferredNoSpace)
    }

    /// After a failure, the next write that does not fit begins anew.
    mutating func handle(_ answer: MemberAnswer) {
        guard case .done = answer else { return step = .idle }
        step = step == .catchingUp ? .compacting : .measured
    }

    /// To be called in every turn. Returns true once, when the size of the page file is up to date.
    mutating func advance(isCompacting: Bool, _ output: inout TurnOutput) -> Bool {
        if step == .compacting, !isCompacting {
            step = .committing
            output.call(.local(.commitPages), for: .deferredNoSpace)
        }
        guard step == .measured else { return false }
        step = .idle
        return true
    }
}
