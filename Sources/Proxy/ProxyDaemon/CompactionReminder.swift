import Addresses
import Balancing
import EtcdClient
import HTTP
import NIOCore
import Telemetry
import V2API

/// Warns while the proxy serves the v2 API for a cluster without compaction. Its timer ends with the health loop.
struct CompactionReminder: Sendable {
    private static let interval: TimeAmount = .hours(24)
    private static let longestPage: Int = 8 << 20

    let health: HealthShell
    let transport: MemberTransport
    let log: Log

    /// - Parameter delay: doubles while no member serves.
    func start(after delay: TimeAmount = .milliseconds(50), _ check: V2CompactionCheck = V2CompactionCheck()) {
        health.eventLoop.flatScheduleTask(in: delay) { health.overview() }.futureResult.whenSuccess { overview in
            guard let member = overview.endpoints.first(where: { $0.standing == .serving })?.address else {
                return start(after: min(delay * 2, .minutes(1)), check)
            }
            member.get(
                "/metrics", on: health.eventLoop, security: transport, timeout: .seconds(30), maximumBodyBytes: Self.longestPage
            )
            .whenComplete { response in
                var check: V2CompactionCheck = check
                if let finding = check.finding(MetricsPage((try? response.get().text) ?? "").value) {
                    log.warn(finding, ["hint": .string(V2CompactionCheck.advice)])
                }
                start(after: Self.interval, check)
            }
        }
    }
}
