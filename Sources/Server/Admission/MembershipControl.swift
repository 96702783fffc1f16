import ClientAPI
import Dispatch
import Enrolment
import EtcdAPI
import Member
import MemberControl
import NIOCore
import Raft
import Records
import Synchronization

/// Membership requests of a join, whose thread may wait. They go through the link of one event loop.
struct MembershipControl: Sendable {
    /// Longer than the member takes to time a request out. It matters only when the member stops meanwhile.
    private static let limit: DispatchTimeInterval = .seconds(120)

    private let link: NIOLoopBound<LoopMember>
    private let eventLoop: any EventLoop
    private let port: any MemberPort

    /// To be called on the link's event loop.
    init(_ link: LoopMember, on eventLoop: any EventLoop) {
        self.link = NIOLoopBound(link, eventLoop: eventLoop)
        self.eventLoop = eventLoop
        port = link.port
    }

    var status: MemberStatus { port.published.status }

    /// Includes every change that was committed before the call.
    func membership() throws(EnrolmentError) -> MembershipRecord {
        let answer: MemberAnswer? = wait { $0.submit(.readIndex, $1) }
        guard case .done = answer else {
            let error: EtcdError = if case .refused(let error) = answer { error } else { .timeout }
            throw EnrolmentError(
                "this member reaches no quorum (\(error.message)); if most voters are lost, see quorate recover", .busy)
        }
        return status.membership
    }

    /// The membership with the leader's report on it.
    func view() throws(EnrolmentError) -> ClusterView {
        let membership: MembershipRecord = try membership()
        guard case .clusterHealth(let health)? = wait({ $0.submitToLeader(.clusterHealth, $1) }) else {
            throw EnrolmentError("the leader did not report the members' health", .busy)
        }
        return ClusterView(membership, health)
    }

    /// Returns the learner, or nil after a check.
    @discardableResult
    func seat(_ request: SeatRequest) throws(EnrolmentError) -> MemberID? {
        try (wait { $0.requestSeat(request, $1) } ?? .deferred(EtcdError.timeout.message)).learner()
    }

    func remove(_ id: MemberID) throws(EnrolmentError) {
        let health: ClusterHealth = try view().health
        let answer: MemberAnswer? = wait { $0.submit(.changeMembership(.remove(id), leaderReport: health), $1) }
        if case .refused(let error) = answer ?? .refused(.timeout) { throw EnrolmentError(error.message, .busy) }
    }

    private func wait<Value: Sendable>(_ start: @escaping @Sendable (LoopMember, @escaping (Value) -> Void) -> Void) -> Value? {
        let result: Mutex<Value?> = Mutex(nil)
        let done = DispatchSemaphore(value: 0)
        eventLoop.execute {
            start(link.value) { value in
                result.withLock { $0 = value }
                done.signal()
            }
            link.value.endBurst()
        }
        _ = done.wait(timeout: .now() + Self.limit)
        return result.withLock { $0 }
    }
}

extension SeatResponse {
    /// nil until the request is seated.
    func learner() throws(EnrolmentError) -> MemberID? {
        switch self {
        case .seated(let id): return id
        case .proceed: return nil
        case .deferred(let reason): throw EnrolmentError(reason, .busy)
        case .unavailable(let reason): throw EnrolmentError("the member cannot reach the leader: " + reason, .busy)
        case .refused(let reason): throw EnrolmentError(reason)
        }
    }
}
