import Addresses
import Balancing
import Configuration
import Daemon
import EtcdClient
import LinuxHost
import NIOCore
import Synchronization
import Telemetry

/// What `systemctl status` says of a proxy: endpoints that serve, the others and why, connections, load, retries.
struct ProxyStatusLine {
    let mode: String
    let endpoints: [EndpointStatus]
    let connections: Int64
    let requestsPerSecond: Double?
    let retries: UInt64
    let warnings: [String]
    var writeProblem: String?

    /// So many of the endpoints that do not serve are named.
    private static let longestList = 3

    var line: StatusLine {
        let serving = endpoints.filter { $0.standing == .serving }
        let others = endpoints.filter { $0.standing != .serving }.sorted { $0.id < $1.id }
        var parts = ["\(mode) proxy", "\(serving.count) of \(endpoints.count) endpoints serving"]
        if let writeProblem { parts.insert("WRITES FAIL (\(writeProblem))", at: 0) }
        parts += others.prefix(Self.longestList).map { endpoint in
            let reason = endpoint.problem.map { " (\($0.prefix(60)))" } ?? ""
            return "\(endpoint.address) \(endpoint.standing.name)\(reason)"
        }
        if others.count > Self.longestList { parts.append("and \(others.count - Self.longestList) more not serving") }
        parts += warnings.map { "WARNING: " + $0 }
        var activity = "\(connections) connections"
        if let requestsPerSecond { activity += ", \(Int(requestsPerSecond.rounded())) requests/s" }
        return StatusLine(state: parts.joined(separator: ", "), activity: activity + ", \(retries) retries")
    }
}

extension ProxyDaemon {
    /// From now on systemd is told how the proxy does, and its watchdog that every loop runs.
    func observe(_ health: HealthShell, _ group: any EventLoopGroup, _ healthLoop: any EventLoop) {
        var loops = [Self.watched("health loop", healthLoop)]
        for (index, eventLoop) in group.makeIterator().enumerated() {
            loops.append(Self.watched("event loop \(index)", eventLoop))
        }
        let latest = LatestOverview()
        let rate = EventRate()
        let isReadyAlone = configuration.readyWhen == .serving
        let boundsWait: Bool = configuration.readyWhen == .auto && NotifySocket.isOwnUnit
        notifier.observe(loops) {
            [metrics, notifier, certificates, condition, refusedCallers, mode = configuration.mode.rawValue] in
            // The answer is for the next look: a health loop that stalls must not stall this thread.
            health.overview().whenSuccess { overview in
                latest.overview.withLock { $0 = overview }
                if overview.isServing, !isReadyAlone, !latest.isReady.exchange(true, ordering: .relaxed) { notifier.post(.ready) }
            }
            let endpoints = latest.overview.withLock { $0?.endpoints ?? [] }
            let answered = latest.answered.withLock { answered in
                for endpoint in endpoints {
                    let counters = metrics.endpoint(endpoint.address.description)
                    answered[endpoint.address] = counters.succeeded.value &+ counters.failed.value
                }
                return answered.values.reduce(0, &+)
            }
            var line: StatusLine = ProxyStatusLine(
                mode: mode, endpoints: endpoints, connections: metrics.clientConnections,
                requestsPerSecond: rate.next(answered, SystemClock.now()), retries: metrics.retries.value,
                warnings: [condition.renewalProblem, latest.overview.withLock { $0?.memberListProblem }, refusedCallers.warning]
                    .compactMap { $0 },
                writeProblem: latest.overview.withLock { $0?.writeProblem }
            ).line.adding(certificates.summary)
            line.awaitsOthers = boundsWait
            return line
        }
        if isReadyAlone { notifier.post(.ready) }
    }

    private static func watched(_ name: String, _ eventLoop: any EventLoop) -> WatchedLoop {
        let pulse = LoopPulse(name)
        return WatchedLoop(pulse) { eventLoop.execute { pulse.beat() } }
    }

    // MARK: Reload

    /// On SIGHUP: reads the configuration again. When it is wrong the old one stays in force.
    func reload(
        _ health: HealthShell, _ clients: ListenerTLS, _ transport: MemberTransport, _ callers: CallerShell?,
        _ group: any EventLoopGroup,
        _ healthLoop: any EventLoop
    ) {
        notifier.post(.reloading)
        let problem: String? = applyNewConfiguration(health, clients, transport, callers)
        metrics.reloadFailed.set(problem != nil)
        notifier.post(.reloaded(problem: problem))
        if let crash = TestHooks.crash { group.any().execute { TestHooks.make(crash) } }
        switch TestHooks.stall {
        case .loop: group.any().execute { TestHooks.stallForever() }
        case .health: healthLoop.execute { TestHooks.stallForever() }
        case .member, .pageFile, nil: break
        }
    }

    /// What went wrong, or nil.
    private func applyNewConfiguration(
        _ health: HealthShell, _ clients: ListenerTLS, _ transport: MemberTransport, _ callers: CallerShell?
    ) -> String? {
        do throws(ConfigurationError) {
            let fresh = try rereadConfiguration()
            if let level = LogLevel(name: fresh.logging.level) { log.level = level }
            if !fresh.endpoints.isEmpty { health.seedsChanged(fresh.endpoints.map { Seed($0) }) }
            callers?.reload(fresh)
            refusedCallers.forget()
            let waiting = runningSettings.reload(from: fresh)
            if !waiting.isEmpty {
                log.warn("changed settings require a restart", ["settings": .strings(waiting)])
            }
            if let problem = transport.reload() ?? clients.reload() {
                log.error("failed to reload certificates; keeping the previous ones", ["error": .string(problem)])
                return problem
            }
            health.credentialsChanged()
            log.info("reloaded the configuration", [:])
            return nil
        } catch {
            log.error("failed to reload the configuration; keeping the previous one", ["error": .string(error.message)])
            return error.message
        }
    }
}

private final class LatestOverview: Sendable {
    let overview = Mutex<HealthOverview?>(nil)
    let isReady = Atomic(false)
    /// Requests by endpoint. Those of endpoints that are gone stay in the sum: a rate is made of it, and it must not fall.
    let answered = Mutex<[EndpointAddress: UInt64]>([:])
}
