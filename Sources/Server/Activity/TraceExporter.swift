import Addresses
import Bytes
import Configuration
import EtcdClient
import GRPC
import HTTP
import NIOCore
import Synchronization
import Telemetry

/// Sends spans to an OpenTelemetry collector over OTLP/gRPC. Requests only append to a buffer. When that is full, or an export
/// fails, their traces are dropped and counted.
public final class TraceExporter: Sendable {
    /// Encoded `ScopeSpans.spans` fields.
    private struct Batch {
        var spans: [UInt8] = []
        var calls: UInt64 = 0
    }

    private static let path: String = "/opentelemetry.proto.collector.trace.v1.TraceService/Export"
    /// Half of what a collector accepts by default.
    private static let batchBytes: Int = 2 << 20
    private static let interval: TimeAmount = .milliseconds(250)
    private static let flushLimit: TimeAmount = .seconds(2)

    /// Per million.
    let rate: UInt64
    private let settings: TracingSettings
    private let version: String
    private let log: Log
    private let drops: Counter
    private let warnings: LinePace = LinePace(every: .seconds(60))
    private let batch: Mutex<Batch> = Mutex(Batch())
    private let environment: TraceEnvironment = TraceEnvironment()
    /// Set once it has started.
    private let finish: Mutex<(@Sendable () -> EventLoopFuture<Void>)?> = Mutex(nil)

    /// nil unless tracing is enabled.
    public init?(_ settings: TracingSettings, version: String, _ registry: MetricsRegistry, _ log: Log) {
        drops = registry.counter(
            "quorate_server_dropped_traces_total", "Traced requests whose spans did not reach the collector.")
        guard settings.isEnabled else { return nil }
        (self.settings, self.version, self.log, rate) = (settings, version, log, UInt64(clamping: settings.samplingRate))
    }

    /// The timer ends with the event loop.
    public func start(on eventLoop: any EventLoop) {
        // etcd starts with such an address too.
        guard let address = try? EndpointAddress(parsing: Self.url(ofTarget: settings.address)) else {
            return log.warn(
                "--distributed-tracing-address is not HOST:PORT; no traces are sent", ["address": .string(settings.address)])
        }
        eventLoop.execute { [self] in
            let client = NIOLoopBound(GRPCUnaryClient(output: LoopOutput(eventLoop: eventLoop)), eventLoop: eventLoop)
            let export: @Sendable () -> EventLoopFuture<Void> = { [self] in
                let taken: Batch = batch.withLock { exchange(&$0, with: Batch()) }
                guard taken.calls > 0 else { return eventLoop.makeSucceededVoidFuture() }
                return client.value.call(
                    GRPCTarget(address), Self.path, request(taken.spans), metadata: environment.headers, timeout: .seconds(10)
                )
                .map { [self] in exported(taken.calls, $0) }
            }
            let latest: NIOLoopBoundBox<EventLoopFuture<Void>> = .init(eventLoop.makeSucceededVoidFuture(), eventLoop: eventLoop)
            eventLoop.scheduleRepeatedAsyncTask(initialDelay: Self.interval, delay: Self.interval) { _ in
                latest.value = export()
                return latest.value
            }
            finish.withLock {
                $0 = {
                    let done: EventLoopPromise<Void> = eventLoop.makePromise()
                    eventLoop.execute { latest.value.and(export()).whenComplete { _ in done.succeed() } }
                    eventLoop.scheduleTask(in: Self.flushLimit) { done.succeed() }
                    return done.futureResult
                }
            }
        }
    }

    /// Sends what is buffered, and blocks until the collector has it, or for a short time. The event loop must still run.
    public func flush() { try? finish.withLock { $0.take() }?().wait() }

    /// A gRPC target may name a resolver, as in `dns:HOST:PORT` and `dns://SERVER/HOST:PORT`. The system's name servers are used.
    private static func url(ofTarget target: String) -> String {
        guard !target.hasPrefix("unix:/") else { return target }
        let rest: Substring? = ["dns:", "passthrough:"].first(where: target.hasPrefix).map { target.dropFirst($0.count) }
        return "http://" + (rest?.split(separator: "/").last.flatMap { $0.contains(":") ? String($0) : nil } ?? target)
    }

    private func exported(_ calls: UInt64, _ reply: GRPCUnaryReply) {
        let reason: String
        switch reply {
        case .message: return
        case .status(let status): reason = status.message
        case .failed(_, let text): reason = text
        }
        drops.increment(by: calls)
        guard warnings.next() != nil else { return }
        log.warn("failed to export traces", ["address": .string(settings.address), "error": .string(reason)])
    }

    // MARK: Encoding

    /// One server span for the call, and a child for each stage that took time.
    func record(_ call: FinishedCall, _ trace: TraceContext, _ subject: RequestSubject, _ stages: Stages, random: () -> UInt64) {
        var writer: ByteWriter = ByteWriter(capacity: 1_024)
        let id: UInt64 = random() | 1
        var start: UInt64 = UInt64(clamping: call.start.seconds) &* 1_000_000_000 &+ UInt64(clamping: call.start.nanoseconds)
        writer.message(2) { span in
            span.spanHead(
                trace, id, parent: trace.parentID, String(call.procedure.path.dropFirst()), kind: 2, start,
                call.nanoseconds)
            let texts: KeyValuePairs<String, String> = [
                "rpc.system": "grpc", "rpc.service": call.procedure.service, "rpc.method": call.procedure.method,
                "client.address": call.address, "user.name": call.user, "quorate.request": subject.text,
            ]
            for (key, text) in texts where !text.isEmpty { span.attribute(9, key) { $0.required(1, text) } }
            span.attribute(9, "rpc.grpc.status_code") { $0.required(3, UInt64(call.code.rawValue)) }
            guard call.code != .ok else { return }
            span.message(15) { status in
                status.field(2, call.error ?? call.code.goName)
                status.field(3, UInt64(2))
            }
        }
        for (name, nanoseconds) in stages.all where nanoseconds > 0 {
            writer.message(2) { $0.spanHead(trace, random() | 1, parent: id, name, kind: 1, start, nanoseconds) }
            start &+= nanoseconds
        }
        let spans: [UInt8] = writer.array()
        batch.withLock { batch in
            guard batch.spans.count + spans.count <= Self.batchBytes else { return drops.increment() }
            batch.spans += spans
            batch.calls += 1
        }
    }

    /// An `ExportTraceServiceRequest` with one resource and one scope.
    private func request(_ spans: [UInt8]) -> [UInt8] {
        var writer: ByteWriter = ByteWriter(capacity: spans.count + 256)
        writer.message(1) { resourceSpans in
            resourceSpans.message(1) { resource in
                var texts: [String: String] = environment.resource.merging(["service.version": version]) { given, _ in given }
                texts["service.name"] = settings.serviceName
                if !settings.instanceID.isEmpty { texts["service.instance.id"] = settings.instanceID }
                for (key, text) in texts.sorted(by: <) where !text.isEmpty { resource.attribute(1, key) { $0.required(1, text) } }
            }
            resourceSpans.message(2) { scopeSpans in
                scopeSpans.message(1) { $0.field(1, "quorate") }
                scopeSpans.append(spans)
            }
        }
        return writer.array()
    }
}

extension ByteWriter {
    /// A `KeyValue`, whose `AnyValue` is written by `value`.
    fileprivate mutating func attribute(_ number: Int, _ key: String, _ value: (inout ByteWriter) -> Void) {
        message(number) { pair in
            pair.field(1, key)
            pair.message(2, value)
        }
    }

    /// - Parameter kind: 1 for an internal span, 2 for a server's.
    fileprivate mutating func spanHead(
        _ trace: TraceContext, _ id: UInt64, parent: UInt64, _ name: String, kind: UInt64, _ start: UInt64, _ nanoseconds: UInt64
    ) {
        message(1) { for half in [trace.traceID >> 64, trace.traceID] { $0.appendBigEndian(UInt64(truncatingIfNeeded: half)) } }
        message(2) { $0.appendBigEndian(id) }
        field(3, trace.state)
        if parent != 0 { message(4) { $0.appendBigEndian(parent) } }
        field(5, name)
        field(6, kind)
        for (number, time) in [(7, start), (8, start &+ nanoseconds)] {
            tag(number, .fixed64)
            appendLittleEndian(time)
        }
    }
}
