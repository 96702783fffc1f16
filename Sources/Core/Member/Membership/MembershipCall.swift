import Raft
import Records

/// A request that only the leader can answer.
public enum LeaderQuestion: Equatable, Sendable {
    case renewLease(Int64)
    case leaseTimeToLive(Int64, keys: Bool)
    case promote(MemberID)
    /// Under a leader that does not report health, the answer is this member's own estimate.
    case clusterHealth
    /// This and the next are for the sender itself.
    case autoPromote(MemberID, allowsTwoVoters: Bool)
    case restartPermit(MemberID)
    case seat(SeatRequest)

    public var command: MemberCommand {
        switch self {
        case .renewLease(let id): .renewLease(id)
        case .leaseTimeToLive(let id, let keys): .leaseTimeToLive(id, keys: keys)
        case .promote(let id): .changeMembership(.promote(id))
        case .clusterHealth: .clusterHealth
        case .autoPromote(let id, let allowsTwoVoters): .autoPromote(id, allowsTwoVoters: allowsTwoVoters)
        case .restartPermit(let id): .requestRestartPermit(for: id)
        case .seat(let request): .seat(request)
        }
    }
}

/// A step of a membership sequence that the member's owner performs. The owner makes one attempt and always reports the result, as
/// ``PeerReport/response(to:_:unixSeconds:)``. A timeout is a refusal.
public struct MembershipCall: Sendable {
    public enum Request: Sendable {
        case local(MemberCommand)
        /// The leader may be this member.
        case leader(LeaderQuestion)
        /// ``MemberCommand/drain`` at another member.
        case drain(MemberRecord)
        /// ``MemberCommand/defragmentationTurn`` at another member.
        case defragmentationTurn(MemberRecord)
        /// ``MemberCommand/headroom`` at another member.
        case headroom(MemberRecord)
        /// ``MemberCommand/history(_:)`` at another process, with this member's report.
        case history(of: MemberRecord, HistoryReport)
        /// ``MemberAnswer/done`` if the next start would accept the configuration.
        case validateConfiguration
    }

    /// The sequence that waits for the response.
    enum Caller: Equatable {
        case health, promotion, restart, addressUpdate, defragmentation, deferredNoSpace
        case leave(ReplyAddress, round: Int)
        case history(UInt64)
        case headroom(of: MemberID)
    }

    public let request: Request
    let caller: Caller
}

extension TurnOutput {
    mutating func call(_ request: MembershipCall.Request, for caller: MembershipCall.Caller) {
        calls.append(MembershipCall(request: request, caller: caller))
    }
}
