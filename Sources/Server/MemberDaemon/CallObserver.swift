import Activity
import Bytes
import EtcdAPI
import GRPC
import Telemetry

/// Counts the calls of one event loop, and shows them to its ``LoopActivity``.
final class CallObserver: GRPCCallObserver {
    let measuresTime = true
    private let shard: GRPCServerShard
    private let server: ServerMetrics
    private let network: NetworkMetrics
    private let activity: LoopActivity

    init(_ shard: GRPCServerShard, _ metrics: MemberMetrics, _ activity: LoopActivity) {
        self.shard = shard
        server = metrics.server
        network = metrics.network
        self.activity = activity
    }

    func received(_ method: Int, bytes: Int) { shard.received(method, bytes: bytes) }
    func inspect(_ message: UnsafeRawBufferPointer, of call: GRPCStream) { activity.inspect(message, of: call) }
    func sent(_ method: Int, bytes: Int) { shard.sent(method, bytes: bytes) }

    func ended(_ method: Int, _ code: GRPCCode, nanoseconds: UInt64) {
        shard.handled(method, code: code.rawValue)
        if shard.keepsTimes { shard.took(method, seconds: Double(nanoseconds) * 1e-9) }
    }

    func ended(_ call: GRPCStream, _ code: GRPCCode, nanoseconds: UInt64) {
        ended(call.method, code, nanoseconds: nanoseconds)
        guard let procedure = Procedure(rawValue: call.method) else { return }
        activity.ended(call, procedure, code, nanoseconds: nanoseconds)
        if procedure.kind == .unary {
            let took = Duration.nanoseconds(Int64(clamping: nanoseconds))
            if let operation = procedure.operation { server.requestDuration.observe(operation, success: code == .ok, took) }
        } else if code == .internal || code == .resourceExhausted {
            // The client did not leave: what it sent could not be read, or what it was sent did not get out.
            let direction = code == .internal ? "receive" : "send"
            switch procedure {
            case .watch: network.streamFailures.labelled(direction, "watch").increment()
            case .leaseKeepAlive: network.streamFailures.labelled(direction, "lease-keepalive").increment()
            default: break
            }
        }
    }
}

extension Procedure {
    /// Under which etcd 3.7 measures the time until the answer.
    fileprivate var operation: Telemetry.Operation? {
        switch self {
        case .kvRange: .range
        case .kvPut: .put
        case .kvDeleteRange: .deleteRange
        case .kvTxn: .transaction
        case .kvCompact: .compaction
        case .leaseGrant: .leaseGrant
        case .leaseRevoke: .leaseRevoke
        case .maintenanceAlarm: .alarm
        default: nil
        }
    }
}
