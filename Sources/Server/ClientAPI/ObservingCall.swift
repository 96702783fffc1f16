import Bytes
import EtcdAPI
import GRPC
import StateMachine
import Tenants

/// One `Observe` call: tells who leads, and what the leader proclaims. A client that does not read hears of the newest only.
final class ObservingCall: GRPCStreamHandler {
    private let service: ConcurrencyService
    private var follower: (follower: PrefixFollower, number: Int)?
    private var told: (key: [UInt8], revision: Int64)?
    /// Who called. Its token may end: the call goes on as long as the user may read the keys.
    private var caller = Caller.nobody
    private var login: Login?
    /// The store's revision when the call began. What was proclaimed before is no news.
    private var firstRevision: Int64 = 0
    /// Its number for the checks that follow a change of users or roles.
    private var checkNumber: UInt64?
    private var reservation: ConcurrencyService.Reservation?

    /// Whose limit on watchers it counts against.
    private var tenant: Tenant?

    init(_ service: ConcurrencyService) { self.service = service }

    func received(_ message: UnsafeRawBufferPointer, on stream: GRPCStream) {
        let request: LeaderRequest
        do { request = try LeaderRequest(decoding: message) } catch { return stream.refuseMalformed(error) }
        reservation = service.reserve(name: request.name, for: stream)
        guard reservation != nil else { return }
        if let limits = service.member.limits, var tenant = service.member.tenant(of: stream) {
            if let exceeded = limits.addWatcher(of: &tenant) { return stream.exhaust(limits.refusal(for: exceeded, of: tenant)) }
            self.tenant = tenant
        }
        let prefix = request.name + [UInt8(ascii: "/")]
        service.member.whenReadable(serializable: false, stream) { [self] in
            guard stream.isOpen, service.permitsReading(prefix, stream), let found = stream.lastingCallerOrFailure(service.member)
            else { return }
            (caller, login) = found
            firstRevision = service.member.published.view.currentRevision
            do {
                guard let follower = try service.follower(of: prefix, for: stream) else { return }
                let number = follower.observe { [weak self] in
                    self?.tell(stream, $0)
                } overLimit: { [weak self] in
                    stream.exhaust($0)
                    // The stream closes only once its client has read the status.
                    self?.leaveFollower()
                }
                self.follower = (follower, number)
                service.watches.takeNewestState()
                beginChecks(stream)
                checkPermission(stream)
                tell(stream)
            } catch {
                service.member.port.fail("\(error)")
                stream.refuse(.stopped)
            }
        }
    }

    private func tell(_ stream: GRPCStream, _ proclaimed: KeyValue? = nil) {
        guard let follower = follower?.follower, stream.isOpen, stream.isWritable else { return }
        if let proclaimed, proclaimed.modRevision < firstRevision { return }
        let found: KeyValue?
        do { found = try proclaimed ?? follower.leader() } catch {
            service.member.port.fail("\(error)")
            return stream.refuse(.stopped)
        }
        guard let leader = found else { return }
        if let told, told == (leader.key, leader.modRevision) { return }
        guard service.stillPermitsReading(follower.prefix, caller, login, stream) else { return }
        told = (leader.key, leader.modRevision)
        stream.send { LeaderResponse(header: service.member.headerWithRevision, kv: leader).encode(into: &$0) }
    }

    private func beginChecks(_ stream: GRPCStream) {
        checkNumber = service.watches.addObserver(of: caller.user) { [weak self] in self?.checkPermission(stream) }
    }

    private func endChecks() {
        if let number = checkNumber.take() { service.watches.removeObserver(number, of: caller.user) }
    }

    private func checkPermission(_ stream: GRPCStream) {
        guard let prefix = follower?.follower.prefix, stream.isOpen else { return }
        service.member.leaveOldState()
        // The call may be older than authentication.
        if caller == .nobody, let known = try? service.member.lastingCaller(of: stream), known.caller != .nobody {
            endChecks()
            (caller, login) = known
            beginChecks(stream)
        }
        _ = service.stillPermitsReading(prefix, caller, login, stream)
    }

    func drained(_ stream: GRPCStream) {
        tell(stream)
        service.member.endBurst()
    }

    func closed(_ stream: GRPCStream) {
        reservation = nil
        endChecks()
        if let tenant = tenant.take() { service.member.limits?.removeWatchers(1, of: tenant) }
        leaveFollower()
    }

    private func leaveFollower() {
        guard let (follower, number) = follower else { return }
        self.follower = nil
        follower.endObserving(number)
        service.release(follower)
    }
}
