import Bytes
import ClusterAccess
import CommandLine
import EtcdAPI
import EtcdClient
import LinuxHost
import Synchronization
import Telemetry

/// The part of `top` that shows clients and reads. It samples on a thread of its own, while the command watches the keys.
struct LoadSampler {
    private final class Slot: Sendable {
        let survey: Mutex<ActivitySurvey?> = Mutex(nil)
    }

    private let run: Invocation
    private let client: ClusterClient
    private let order: ActivitySurvey.Order
    private let limit: Int
    private let slot: Slot = Slot()
    private var thread: DaemonThread?
    /// No member can answer this user, so none is asked again.
    private var isHopeless: Bool = false

    init(_ run: Invocation) throws(CommandFailure) {
        (self.run, order, limit, client) = (run, try run.order(), try run.limit(default: 10), try run.cluster())
    }

    mutating func begin(_ interval: Duration) {
        guard !isHopeless else { return }
        thread = DaemonThread.attempt("sample") { [slot, client, limit] in
            let survey: ActivitySurvey = ActivitySurvey(client, sample: max(interval, .milliseconds(1)), limit: limit)
            slot.survey.withLock { $0 = survey }
        }
    }

    mutating func finish() -> ActivitySurvey? {
        thread.take()?.join()
        let survey: ActivitySurvey? = slot.survey.withLock { $0 }
        isHopeless = survey.map { !$0.isAnswered && $0.failures.allSatisfy(\.isLasting) } ?? false
        return survey
    }

    func printTables(_ survey: ActivitySurvey?) {
        guard let survey else { return }
        for failure in survey.failures where survey.isAnswered || !failure.isDenied { run.output.line(failure.text) }
        if !survey.isAnswered, let denial = survey.failures.first(where: \.isDenied) {
            run.output.line("Clients and reads are not shown: \(denial.reason)".onOneLine)
        }
        guard survey.isAnswered else { return }
        run.output.line()
        run.print(ReportColumn.prefixes, survey.prefixes(by: order, limit: limit))
        run.output.line()
        run.print(ReportColumn.users, survey.users(by: order, limit: limit))
        run.output.line()
        run.print([.member] + ReportColumn.traffic + [.busiestPrefix], survey.clients(by: order, limit: limit))
    }

    func printJSON(_ survey: ActivitySurvey?, _ samples: [MemberRates.Sample], _ changes: [(prefix: [UInt8], count: Int)]) {
        let members: [JSON] = samples.map { sample in
            .fields([
                "endpoint": .string(sample.name), "revision": sample.status?.header.map { .count($0.revision) },
                "db_size": sample.status.map { .count($0.dbSize) }, "error": sample.refusal.map(JSON.string),
            ])
        }
        let counts: [JSON] = changes.map {
            .fields(["prefix": .string(KeyText.escaped($0.prefix)), "changes": .count($0.count)])
        }
        run.print([
            "members": .array(members), "changes": .array(counts),
            "prefixes": .array(survey?.prefixes(by: order, limit: limit) ?? []),
            "users": .array(survey?.users(by: order, limit: limit) ?? []),
            "clients": .array(survey?.clients(by: order, limit: limit) ?? []), "unanswered": survey?.unanswered,
        ])
    }
}
