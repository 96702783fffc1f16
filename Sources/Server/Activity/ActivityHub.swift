import Bytes
import EtcdAPI
import HTTP
import NIOCore
import Synchronization

/// What the event loops of a member share in order to show who does what, and the samples that span them.
public final class ActivityHub: Sendable {
    private struct State {
        var loops: [NIOLoopBound<LoopActivity>] = []
        /// When each began.
        var samples: [UInt64: NIODeadline] = [:]
        var lastSample: UInt64 = 0
    }

    /// Each costs memory for every connection, and a little time for every request.
    private static let mostSamples: Int = 8

    public let slowRequests: SlowRequests
    public let audit: AuditLog
    public let tracer: TraceExporter?
    public let fleet: ProxyFleet
    private let state: Mutex<State> = Mutex(State())

    public init(slowRequests: SlowRequests, audit: AuditLog, tracer: TraceExporter?, fleet: ProxyFleet) {
        (self.slowRequests, self.audit, self.tracer, self.fleet) = (slowRequests, audit, tracer, fleet)
    }

    func add(_ loop: NIOLoopBound<LoopActivity>) { state.withLock { $0.loops.append(loop) } }

    /// nil if too many are being taken. The sample must be ended.
    public func beginSample() -> UInt64? {
        let begun: (id: UInt64, loops: [NIOLoopBound<LoopActivity>])? = state.withLock { state in
            guard state.samples.count < Self.mostSamples else { return nil }
            state.lastSample += 1
            state.samples[state.lastSample] = .now()
            return (state.lastSample, state.loops)
        }
        guard let (id, loops) = begun else { return nil }
        for loop in loops { loop.eventLoop.execute { loop.value.beginSample(id) } }
        return id
    }

    public func endSample(_ id: UInt64, _ request: ActivityRequest, on eventLoop: any EventLoop) -> EventLoopFuture<JSON> {
        let (began, loops) = state.withLock { ($0.samples.removeValue(forKey: id), $0.loops) }
        let seconds: Double = Double((NIODeadline.now() - (began ?? .now())).nanoseconds) / 1e9
        let limit: Int = Int(min(request.limit, ActivityRequest.largestLimit))
        let parts: [EventLoopFuture<LoopActivity.Report>] = loops.map { loop in
            loop.eventLoop.submit { loop.value.endSample(id, limit: limit, tag: request.tag) }
        }
        return EventLoopFuture.whenAllSucceed(parts, on: eventLoop).map { [fleet] parts in
            let prefixes: PrefixTally = parts.reduce(into: PrefixTally()) { $0.merge($1.prefixes) }
            let busiest: [String: String] = prefixes.busiestPrefixes
            let clients: [JSON] = ClientRow.busiest(parts.flatMap(\.clients), limit: limit).map { client in
                var row: ClientRow = client
                row.details.append(JSON.Field("prefix", busiest[row.address].map(JSON.string) ?? .null))
                return row.json(seconds: seconds)
            }
            return .fields([
                "connections": .count(parts.reduce(0) { $0 + $1.connections }), "clients": .array(clients),
                "prefixes": .array(prefixes.rows(limit: limit, seconds: seconds)),
                "users": .array(parts.reduce(into: UserTally()) { $0.merge($1.users) }.rows(limit: limit, seconds: seconds)),
                "proxies": request.listsProxies ? .array(fleet.rows(limit: limit)) : nil,
                "proxy_counts": request.listsProxies ? fleet.countsByState : nil,
            ])
        }
    }
}
