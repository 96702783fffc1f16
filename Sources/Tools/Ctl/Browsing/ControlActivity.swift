import Bytes
import ClusterAccess
import CommandLine
import EtcdAPI
import Telemetry

extension ControlCommand {
    static let sortFlag: Flag = Flag(
        "sort", "ORDER", "load (default), requests, reads (bytes sent to clients) or writes (bytes received).")
    private static let rootNote: String = "Asks all members. With authentication, it needs the root role."

    static let activityCommands: [Command] = [
        command(
            "clients", "List the cluster's clients, with their traffic, watchers and leases.",
            [
                Flag("interval", "DURATION", "How long to measure, up to 1m. Default: 1s."), sortFlag,
                Flag("limit", "COUNT", "List the busiest so many, up to 10000. Default: 100."),
            ], notes: rootNote + " Proxies that are unhealthy, old or recently gone follow in a second table.",
            examples: ["Find the ten clients that write the most": "--sort writes --limit 10"], run: clients),
        command(
            "slow", "List recent slow requests, and where their time went.",
            [Flag("limit", "COUNT", "List the newest so many. Default: 20.")],
            notes: rootNote + " A member keeps the last 256 that took longer than its --warning-unary-request-duration.",
            examples: ["Show the five newest slow requests": "--limit 5"],
            run: slow),
    ]

    private static func clients(_ run: Invocation) throws(CommandFailure) {
        _ = try run.operands(0...0, "clients takes no arguments")
        let (interval, order, limit) = (
            try run.options.duration("interval") ?? .seconds(1), try run.order(), try run.limit(default: 100)
        )
        guard interval > .zero, interval <= ActivityRequest.longestSample else {
            throw .usage("--interval must be above 0 and at most 1m")
        }
        let survey: ActivitySurvey = try run.survey(sample: interval, limit: limit)
        let rows: [JSON] = survey.clients(by: order, limit: limit)
        guard run.layout != .json else {
            return run.print([
                "connections": .count(survey.connections), "clients": .array(rows), "unanswered": survey.unanswered,
                "proxy_counts": survey.proxyCounts, "proxies": .array(survey.proxies(limit: limit)),
            ])
        }
        run.print([.member] + ReportColumn.traffic + [.throttled, .leases, .watchers], rows)
        if survey.connections > limit { run.output.line("\(survey.connections) connections are open; --limit lists more.") }
        let proxies: [JSON] = survey.proxies(limit: limit)
        guard !proxies.isEmpty else { return }
        run.output.line("\nProxies: \(survey.proxySummary)" + (proxies.count == limit ? "; --limit lists more." : "."))
        run.print(ReportColumn.proxies, proxies)
    }

    private static func slow(_ run: Invocation) throws(CommandFailure) {
        _ = try run.operands(0...0, "slow takes no arguments")
        let limit: Int = try run.limit(default: 20)
        let survey: ActivitySurvey = try run.survey(sample: .zero, limit: limit)
        let rows: [JSON] = survey.slowRequests(limit: limit)
        if run.layout == .json {
            run.print([
                "threshold_seconds": .double(survey.thresholdSeconds), "slow": .array(rows), "unanswered": survey.unanswered,
            ])
        } else if rows.isEmpty {
            let threshold: String = GoText.duration(.seconds(survey.thresholdSeconds))
            run.output.line("No request has taken longer than \(threshold) since the members that answered were started.")
        } else {
            run.print(ReportColumn.slowRequests, rows)
        }
    }
}

extension Invocation {
    func order() throws(CommandFailure) -> ActivitySurvey.Order {
        guard let order = ActivitySurvey.Order(rawValue: words.values["sort"] ?? "load") else {
            throw .usage("--sort must be one of " + ActivitySurvey.Order.allCases.map(\.rawValue).joined(separator: ", "))
        }
        return order
    }

    func limit(default usual: Int64) throws(CommandFailure) -> Int {
        let limit: Int64 = try number("limit", default: usual)
        guard limit > 0, limit <= ActivityRequest.largestLimit else {
            throw .usage("--limit must be from 1 to \(ActivityRequest.largestLimit)")
        }
        return Int(limit)
    }

    /// Fails unless a member answers, and warns of those that do not.
    fileprivate func survey(sample: Duration, limit: Int) throws(CommandFailure) -> ActivitySurvey {
        guard layout != .protobuf, layout != .fields else { throw unsupported }
        let survey: ActivitySurvey = ActivitySurvey(try cluster(), sample: sample, limit: limit, listsProxies: true)
        guard survey.isAnswered else { throw CommandFailure(survey.failures.map(\.text).joined(separator: "; ")) }
        for failure in survey.failures { warn(failure.text) }
        return survey
    }

    func print(_ columns: [ReportColumn], _ rows: [JSON]) { output.line(String(ReportColumn.table(columns, rows).dropLast())) }

    func print(_ fields: KeyValuePairs<String, JSON?>) { output.line(JSON.fields(fields).text(escaping: .minimal).visible) }
}

extension ActivitySurvey.Failure {
    var text: String { "no report from \(member): \(reason)".onOneLine }
}
