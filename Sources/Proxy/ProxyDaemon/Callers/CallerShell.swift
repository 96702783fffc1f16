import Configuration
import Daemon
import EtcdAPI
import Glibc
import HTTP
import Host
import LinuxHost
import NIOCore
import Polling
import Synchronization
import TLS
import Telemetry

/// Runs the ``CallerGate`` for the connections of all event loops.
final class CallerShell: Sendable {
    private struct State {
        var gate: CallerGate
        var connections: [Int: NIOLoopBound<(info: ConnectionInfo, channel: any Channel)>] = [:]
        var lastNumber: Int = 0
        var health: HealthShell?
    }

    private let state: Mutex<State>
    private let wording: RefusalWording
    private let exemptsTLS: Bool
    private let log: Log
    private let ownAccount: UInt32 = geteuid()
    /// On a slow link, the first probes count as failed before they are answered. Later, waiting would delay the health pages in an outage.
    private let endOfStart: NIODeadline = .now() + .seconds(8)

    /// nil if the proxy lends its certificate to nobody. It blocks while it looks up the accounts.
    init?(_ configuration: ProxyConfiguration, _ log: Log) throws(TLSError) {
        guard !configuration.lendingListeners.isEmpty else { return nil }
        let hasIdentity: Bool = try configuration.checkSharedIdentity()
        for warning in configuration.lendingWarnings { log.warn(warning, [:]) }
        var allowed = AllowedCallers(configuration, ownAccount: ownAccount)
        allowed.update(Self.lookUp(allowed, log))
        self.log = log
        state = Mutex(State(gate: CallerGate(allowed, hasIdentity: hasIdentity)))
        wording = RefusalWording(configuration, hasIdentity: hasIdentity)
        exemptsTLS = configuration.verifiesClients
    }

    /// Must be called before the first connection or heartbeat.
    func connect(_ health: HealthShell) { state.withLock { $0.health = health } }

    /// Call it on the connection's event loop, before anything is read.
    func accepted(_ connection: ConnectionInfo, _ channel: any Channel) {
        if exemptsTLS, connection.isEncrypted { return }
        let caller: SocketCaller = (channel as? PolledChannel)?.findCaller() ?? .unknown
        if caller == .account(0) || caller == .account(ownAccount) { return }
        let bound = NIOLoopBound((info: connection, channel: channel), eventLoop: channel.eventLoop)
        let (number, verdict): (Int, CallerGate.Verdict) = change { state, now in
            state.lastNumber += 1
            state.connections[state.lastNumber] = bound
            return (state.lastNumber, state.gate.opened(state.lastNumber, by: caller, now: now))
        }
        connection.access = wording.access(verdict, caller)
        if verdict == .waiting { try? channel.syncOptions?.setOption(.autoRead, value: false) }
        channel.closeFuture.whenComplete { [self] _ in
            change { state, _ in
                state.connections[number] = nil
                state.gate.closed(number)
            }
        }
    }

    /// Blocks while it looks up the accounts.
    func reload(_ configuration: ProxyConfiguration) {
        let allowed = AllowedCallers(configuration, ownAccount: ownAccount)
        let lookup: AllowedCallers.Lookup = Self.lookUp(allowed, log)
        change { $0.gate.reloaded(allowed, lookup, now: $1) }
    }

    func heartbeatArrived(_ heartbeat: MemberHeartbeat) {
        let span = Instant.Span(heartbeat.interval.duration + .seconds(1))
        change { $0.gate.heartbeatArrived(isEnabled: heartbeat.isAuthenticationEnabled, validFor: span, now: $1) }
    }

    private static func lookUp(_ allowed: AllowedCallers, _ log: Log) -> AllowedCallers.Lookup {
        let lookup = AllowedCallers.Lookup(names: allowed.names, ids: [])
        let missing: [String] = allowed.names.filter { lookup.ids[$0] == nil }
        if !missing.isEmpty { log.warn("allowed-users names accounts that do not exist yet", ["names": .strings(missing)]) }
        return lookup
    }

    /// The effects are queued under the lock, so that a connection gets its verdicts in order.
    private func change<Result: Sendable>(_ body: (inout State, Instant) -> Result) -> Result {
        state.withLock { state in
            let result: Result = body(&state, SystemClock.now())
            for effect in state.gate.takeEffects() { queue(effect, state) }
            return result
        }
    }

    private func queue(_ effect: CallerGate.Effect, _ state: State) {
        switch effect {
        case .decide(let number, let caller, let verdict):
            guard let bound = state.connections[number] else { return }
            bound.eventLoop.execute { [wording] in
                Self.grant(wording.access(verdict, caller), bound.value.info, bound.value.channel)
            }
        case .lookUp(let names, let ids):
            state.health?.eventLoop.execute { [self] in
                WorkerPool.lookups.submit { [self] isActive in
                    guard isActive else { return }
                    let lookup = AllowedCallers.Lookup(names: names, ids: ids)
                    change { $0.gate.lookedUp(lookup, now: $1) }
                }
            }
        case .askMember:
            guard let health = state.health else { return }
            health.eventLoop.execute { [self] in
                health.askForAuthentication(patience: endOfStart).whenComplete { [self] answer in
                    change { $0.gate.answered(isEnabled: try? answer.get(), now: $1) }
                }
            }
        case .wake(let delay):
            state.health?.eventLoop.scheduleTask(in: TimeAmount(delay.duration)) { [self] in change { $0.gate.wake(now: $1) } }
        }
    }

    private static func grant(_ access: ClientAccess, _ connection: ConnectionInfo, _ channel: any Channel) {
        let wasServed: Bool = exchange(&connection.access, with: access).refusal == nil
        // Its watches would go on.
        if wasServed, access.refusal != nil { return channel.close(promise: nil) }
        if !wasServed { try? channel.syncOptions?.setOption(.autoRead, value: true) }
    }
}
