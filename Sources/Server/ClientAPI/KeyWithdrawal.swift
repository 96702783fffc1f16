import EtcdAPI
import Member
import NIOCore
import StateMachine

/// Removes the key of a `Lock` or `Campaign` call that has ended. It acts in the member's own name, because users and roles may have changed.
struct KeyWithdrawal {
    let member: LoopMember
    let candidate: Candidate
    let place: CreationQueue.Place
    /// The call stays charged until its key is gone.
    let reservation: ConcurrencyService.Reservation?

    func attempt() {
        guard let withdrawal = candidate.withdrawal else { return }
        propose(withdrawal) { response in
            guard let deletion = candidate.deletion(after: response, claimEra: member.published.status.claimEra) else { return }
            propose(deletion) { _ in }
        }
    }

    /// After a failure that may pass, the withdrawal starts over, for as long as the key exists.
    private func propose(_ transaction: TxnRequest, _ body: @escaping (TxnResponse) -> Void) {
        let table: AuthenticationTable = member.published.status.authentication
        let own: Caller = table.isEnabled ? Caller(user: AuthenticationTable.root, authRevision: table.revision) : .nobody
        member.propose(.txn(transaction), by: own) { answer in
            switch answer {
            case .applied(.response(let bytes)): if let response = try? TxnResponse(decoding: bytes) { body(response) }
            case .refused(.requestTooLarge): break
            case .applied(.refused(.authOldRevision)), .applied(.refused(.userEmpty)): retry(after: .zero)
            case .refused: retry(after: .seconds(1))
            default: break
            }
        }
        member.endBurst()
    }

    private func retry(after delay: TimeAmount) {
        member.eventLoop.assumeIsolated().scheduleTask(in: delay) {
            member.leaveOldState()
            if (try? member.lastChange(of: place)) != nil { attempt() }
            member.endBurst()
        }
    }
}
