import Bytes
import EtcdAPI
import Telemetry

/// A call that has ended, as the slow-request list, the audit log and traces record it.
struct FinishedCall: Sendable {
    let procedure: Procedure
    let end: WallTime
    let nanoseconds: UInt64
    let address: String
    let user: String
    let certificate: String
    let receivedBytes: Int
    let sentBytes: Int
    var code: GRPCCode
    var error: String?

    var duration: Duration { .nanoseconds(nanoseconds) }
    var start: WallTime { end.before(duration) }
    /// Such as `KV/Put`.
    var method: String { "\(procedure.service.split(separator: ".").last ?? "")/\(procedure.method)" }
}
