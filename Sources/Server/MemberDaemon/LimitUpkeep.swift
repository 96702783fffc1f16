import ClientAPI
import MVCC
import Member
import NIOCore
import Tenants

extension LimitEnforcer {
    /// Keeps the totals of the prefixes current while no write does, and forgets idle tenants. The timers end with the event loop.
    func startUpkeep(_ member: MemberThread, on eventLoop: any EventLoop) {
        eventLoop.repeatAligned(every: .seconds(1)) { [quotas] in
            guard let measurement = quotas.measurement(of: member.published.view) else { return nil }
            return member.hash(.awaited, on: eventLoop) { measurement }.map(quotas.update).recover { error in
                if error is StoreError { member.fail("\(error)") }
            }
        }
        eventLoop.scheduleRepeatedTask(initialDelay: .seconds(30), delay: .seconds(30)) { [self] _ in forgetIdleTenants() }
    }
}
