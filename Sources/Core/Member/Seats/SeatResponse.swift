import Raft
import Records

/// The response to a ``SeatRequest``. The sender repeats its request until it is seated or refused.
public enum SeatResponse: Equatable, Sendable {
    /// The member does not lead, or has not responded.
    case unavailable(String)
    case deferred(String)
    case refused(String)
    /// The check has passed, or a step has been taken.
    case proceed
    /// The old member is gone, and this learner has the seat.
    case seated(MemberID)

    private static let longestReason: Int = 1_000

    /// Takes the answer to ``MemberCommand/seat(_:leaderReport:)``.
    public init(_ answer: MemberAnswer) {
        switch answer {
        case .seat(let response): self = response
        case .refused(.noLeader): self = .unavailable("it has no leader")
        case .refused(.notLeader): self = .unavailable("it is not the leader")
        case .refused(let error): self = .deferred(error.message)
        default: self = .proceed
        }
    }

    /// On the peer port.
    public var http: (status: Int, text: String) {
        switch self {
        case .seated(let id): (200, MemberIdentity.text(id))
        case .proceed: (202, "")
        case .deferred(let reason): (409, reason)
        case .refused(let reason): (412, reason)
        case .unavailable(let reason): (503, reason)
        }
    }

    public init(status: Int, body: [UInt8]) {
        let text: String = String(decoding: body.prefix(Self.longestReason).prefix { $0 != 10 }, as: UTF8.self)
        switch (status, MemberIdentity.parse(text)) {
        case (200, let id?): self = .seated(id)
        case (202, _): self = .proceed
        case (409, _): self = .deferred(text)
        case (412, _): self = .refused(text)
        default: self = .unavailable(text)
        }
    }
}
