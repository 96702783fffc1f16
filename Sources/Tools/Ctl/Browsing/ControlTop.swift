import Bytes
import ClusterAccess
import CommandLine
import EtcdAPI
import EtcdClient
import Glibc
import Telemetry

extension ControlCommand {
    static let monitoringCommands: [Command] = [
        command(
            "top", "Monitor member status, and the users, clients and prefixes that cause the load.",
            [
                Flag("interval", "DURATION", "Refresh interval. Default: 2s."),
                Flag("count", "COUNT", "Exit after this many refreshes."),
                clusterFlag, sortFlag, Flag("limit", "COUNT", "Show so many users, clients and prefixes. Default: 10."),
            ],
            notes: "Watches all keys to count changes. Clients and reads are shown for all members that run Quorate; with "
                + "authentication, that needs the root role.",
            examples: [
                "Watch the load until interrupted": "",
                "Print the heaviest writers once": "--sort writes --count 1",
            ], run: top),
        waitCommand,
    ]

    /// How the members do, again and again: on a terminal in place, into a pipe line after line.
    private static func top(_ run: Invocation) throws(CommandFailure) {
        _ = try run.operands(0...0, "top takes no arguments")
        let interval = try run.options.duration("interval") ?? .seconds(2)
        var left = try run.number("count", default: Int64.max)
        let endpoints = try endpoints(run)
        let isTerminal = isatty(1) != 0
        let clock = ContinuousClock()
        var rates = MemberRates()
        var load = try LoadSampler(run)
        var busiest = BusiestPrefixes()
        let client: ClusterClient = try run.cluster()
        let watch = ResumingWatch(client, WatchCreateRequest(key: [0], rangeEnd: [0]))
        _ = rates.rows(endpoints.map { sample($0, client) }, at: clock.now)
        while left > 0 {
            left -= 1
            let end = clock.now + interval
            load.begin(interval)
            while clock.now < end {
                do throws(ClientFailure) {
                    guard let response = try watch.next(within: end - clock.now) else { break }
                    for event in response.events { busiest.add(event) }
                } catch { throw CommandFailure(error) }
            }
            let samples = endpoints.map { sample($0, client) }
            let rows = rates.rows(samples, at: clock.now)
            let (survey, changes) = (load.finish(), busiest.take(5))
            let headers = ["ENDPOINT", "ROLE", "VERSION", "ANSWERS IN", "DB SIZE", "REVISION", "REVISIONS/S", "APPLIED/S"]
            if run.layout == .json {
                load.printJSON(survey, samples, changes)
            } else {
                if isTerminal { run.output.raw(Array("\u{1b}[H\u{1b}[2J".utf8)) }
                run.draw(run.table(headers, rows))
                for (prefix, count) in changes {
                    run.output.line("\(count) changes under " + (prefix.isEmpty ? "*" : KeyText.escaped(prefix)))
                }
                load.printTables(survey)
            }
            try run.deliver()
        }
    }

    private static func sample(_ endpoint: NamedEndpoint, _ client: ClusterClient) -> MemberRates.Sample {
        let clock = ContinuousClock()
        let began = clock.now
        var (status, refusal): (StatusResponse?, String?) = (nil, nil)
        do throws(ClientFailure) { status = try client.ask(StatusRequest(), at: endpoint.address, timeout: .seconds(1)) } catch {
            if !error.isTemporary { refusal = error.description.onOneLine }
        }
        return MemberRates.Sample(name: endpoint.name, status: status, refusal: refusal, took: clock.now - began)
    }
}

/// Turns what members count into what they do each second.
struct MemberRates {
    struct Sample {
        let name: String
        let status: StatusResponse?
        /// Why there is no status, unless the member is unavailable.
        let refusal: String?
        let took: Duration
    }

    private var before: [String: (revision: Int64, applied: UInt64)] = [:]
    private var last: ContinuousClock.Instant?

    mutating func rows(_ samples: [Sample], at now: ContinuousClock.Instant) -> [[String]] {
        let span = last.map { now - $0 } ?? .zero
        let seconds = max(0.001, Double(span.components.seconds) + Double(span.components.attoseconds) / 1e18)
        last = now
        return samples.map { sample in
            guard let status = sample.status else { return [sample.name, sample.refusal ?? "no answer", "", "", "", "", "", ""] }
            let revision = status.header?.revision ?? 0
            let old = before[sample.name] ?? (revision, status.raftAppliedIndex)
            before[sample.name] = (revision, status.raftAppliedIndex)
            let role =
                status.isLearner
                ? "learner" : status.leader == 0 ? "no leader" : status.leader == status.header?.memberId ? "leader" : "follower"
            func rate(_ count: Double) -> String { "\(Int64(max(0, count / seconds).rounded()))" }
            return [
                sample.name, role, status.version, GoText.duration(sample.took), ByteSize.decimal(status.dbSize), "\(revision)",
                rate(Double(revision) - Double(old.revision)), rate(Double(status.raftAppliedIndex) - Double(old.applied)),
            ]
        }
    }
}

/// Counts changes by the prefixes under which members count their load.
struct BusiestPrefixes {
    private var counts: [[UInt8]: Int] = [:]
    private static let mostPrefixes = 10_000

    mutating func add(_ event: Event) {
        guard let key = event.kv?.key else { return }
        let prefix: [UInt8] = KeyText.group(key)
        if counts[prefix] != nil || counts.count < Self.mostPrefixes { counts[prefix, default: 0] += 1 }
    }

    /// The busiest since the last time.
    mutating func take(_ count: Int) -> [(prefix: [UInt8], count: Int)] {
        defer { counts = [:] }
        return counts.sorted { ($1.value, $0.key.description) < ($0.value, $1.key.description) }.prefix(count).map {
            ($0.key, $0.value)
        }
    }
}
