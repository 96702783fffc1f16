import ClientAPI
import Dispatch
import Enrolment
import EtcdAPI
import Member
import NIOCore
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
    func view() throws(EnrolmentError) -> ClusterView {
        do { try call { $0.submit(.readIndex, $1) } } catch {
            throw EnrolmentError("this member reaches no quorum (\(error)); if most voters are lost, see quorate recover", .busy)
        }
        guard case .clusterHealth(let health) = try call({ $0.submitToLeader(.clusterHealth, $1) }) else {
            throw EnrolmentError("the leader did not report the members' health", .busy)
        }
        return ClusterView(status.membership, health)
    }

    func change(_ request: MembershipRequest, _ cluster: ClusterView) throws(EnrolmentError) {
        try call { [health = cluster.health] in $0.submit(.changeMembership(request, leaderReport: health), $1) }
    }

    @discardableResult
    private func call(
        _ start: @escaping @Sendable (LoopMember, @escaping LoopMember.Completion) -> Void
    ) throws(EnrolmentError) -> MemberAnswer {
        let result = Mutex(MemberAnswer.refused(.timeout))
        let done = DispatchSemaphore(value: 0)
        eventLoop.execute {
            start(link.value) { answer in
                result.withLock { $0 = answer }
                done.signal()
            }
            link.value.endBurst()
        }
        _ = done.wait(timeout: .now() + Self.limit)
        let answer = result.withLock { $0 }
        if case .refused(let error) = answer { throw EnrolmentError(error.message, .busy) }
        return answer
    }
}
