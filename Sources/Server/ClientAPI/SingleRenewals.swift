import Member
import NIOCore

/// Renews leases at a leader that takes a request for each, as etcd does. Every request in flight needs a connection, so only some are
/// sent at a time. The others are charged to their clients' connections while they wait. Confined to one event loop.
public final class SingleRenewals {
    private struct Renewal {
        let send: () -> EventLoopFuture<MemberAnswer>
        let promise: EventLoopPromise<MemberAnswer>
    }

    /// Opening a connection costs more than several requests. Beyond this many, one is opened for every `backlogPerConnection` renewals.
    private static let usualConcurrency = 192
    private static let backlogPerConnection = 16

    /// The most that are ever in flight.
    private let concurrency: Int
    private var waiting: ArraySlice<Renewal> = []
    private var underWay = 0

    public init(concurrency: Int) { self.concurrency = concurrency }

    /// - Parameter send: its future succeeds on `eventLoop`.
    public func renew(
        _ leases: [Int64], on eventLoop: any EventLoop, send: @escaping (Int64) -> EventLoopFuture<MemberAnswer>
    ) -> EventLoopFuture<[MemberAnswer]> {
        let renewals = leases.map { lease in Renewal(send: { send(lease) }, promise: eventLoop.makePromise()) }
        waiting += renewals
        sendMore()
        return EventLoopFuture.whenAllSucceed(renewals.map(\.promise.futureResult), on: eventLoop)
    }

    private func sendMore() {
        let limit = min(concurrency, max(Self.usualConcurrency, (underWay + waiting.count) / Self.backlogPerConnection))
        while underWay < limit, let renewal = waiting.popFirst() {
            underWay += 1
            renewal.send().assumeIsolated().whenSuccess { [self] answer in
                underWay -= 1
                renewal.promise.succeed(answer)
                if case .refused(let error) = answer, error != .leaseNotFound { refuseWaiting() }
                sendMore()
            }
        }
        if waiting.isEmpty { waiting = [] }
    }

    /// The leader is gone or does not respond. The callers send these again, to the member that leads by then.
    private func refuseWaiting() {
        let refused = waiting
        waiting = []
        for renewal in refused { renewal.promise.succeed(.refused(.noLeader)) }
    }
}
