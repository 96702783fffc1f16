import Bytes
import EtcdAPI
import LinuxHost
import Synchronization
import Telemetry

/// Requests that take longer than `--warning-unary-request-duration`: etcd's log line "request stats", and a list of the newest.
/// With debug logging, every request gets the line.
public final class SlowRequests: Sendable {
    private static let capacity: Int = 256

    private let log: Log
    private let limit: UInt64
    /// Where everything is slow, more lines say nothing new.
    private let pace: LinePace = LinePace(lines: 100)
    private let readyAt: Atomic<UInt64> = Atomic(.max)
    /// The oldest first. Each has under 20 KiB.
    private let recent: Mutex<[JSON]> = Mutex([])

    public init(_ log: Log, limit: Duration) {
        self.log = log
        self.limit = UInt64(min(max(limit / .nanoseconds(1), 0), 1e18))
    }

    /// A write that the member applies sooner has spent too small a part of a slow request there to be worth a breakdown.
    public var timingDelay: UInt64 { limit / 16 }

    public func memberIsReady() {
        _ = readyAt.compareExchange(expected: .max, desired: SystemClock.now().nanoseconds, ordering: .relaxed)
    }

    public var report: JSON {
        .fields(["threshold_seconds": .double(Double(limit) / 1e9), "slow": .array(recent.withLock { $0 })])
    }

    /// nil unless the request is to be recorded; otherwise the number of those that were left out before it.
    func admit(_ procedure: Procedure, nanoseconds: UInt64) -> UInt64? {
        guard nanoseconds > limit || log.isOn(.debug), procedure.kind == .unary, procedure != .activity else { return nil }
        return pace.next()
    }

    func record(_ call: FinishedCall, startedAt: UInt64, _ subject: RequestSubject, _ stages: Stages, leftOut: UInt64) {
        let (content, times) = (subject.text, stages.all)
        func stage(_ position: Int) -> LogValue { .duration(.nanoseconds(times[position].nanoseconds)) }
        let fields: KeyValuePairs<String, LogValue> = [
            "start time": .string(call.start.text), "time spent": .duration(call.duration), "remote": .string(call.address),
            "response type": .string(call.procedure.path), "request size": .int(call.receivedBytes),
            "response size": .int(call.sentBytes), "request content": .string(content), "user": .string(call.user),
            "certificate": .string(call.certificate), "result": .string(call.code.goName), "queued": stage(0),
            "hashing": stage(1), "syncing": stage(2), "replicating": stage(3), "applying": stage(4), "sending": stage(5),
            "repeated": .uint(leftOut),
        ]
        // A call that arrived during the start has waited for it, and says nothing about the member's speed.
        guard call.nanoseconds > limit, startedAt >= readyAt.load(ordering: .relaxed) else {
            return log.debug("request stats", fields)
        }
        log.warn("request stats", fields)
        // These wait for other clients, and would push everything else out.
        guard call.procedure != .lock, call.procedure != .electionCampaign else { return }
        let entry: JSON = .fields([
            "time": .string(call.start.text), "seconds": .double(Double(call.nanoseconds) / 1e9), "method": .string(call.method),
            "address": .string(call.address), "user": .string(call.user), "certificate": .string(call.certificate),
            "request": .string(content), "request_bytes": .count(call.receivedBytes), "response_bytes": .count(call.sentBytes),
            "result": .string(call.code.goName),
            "stages": .object(times.map { JSON.Field($0.name, .double(Double($0.nanoseconds) / 1e9)) }),
        ])
        recent.withLock { entries in
            if entries.count == Self.capacity { entries.removeFirst() }
            entries.append(entry)
        }
    }
}
