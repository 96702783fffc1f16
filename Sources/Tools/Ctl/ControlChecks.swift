import Bytes
import ClusterAccess
import CommandLine
import EtcdAPI
import EtcdClient
import Host
import LoadGenerator
import LocalHost
import MemberAccess

/// `check perf` and `check datascale`: whether a cluster bears a load of a known size, with etcdctl's loads, limits and words.
extension ControlCommand {
    private static func loadFlags(_ prefix: String, _ sizes: String) -> [Flag] {
        [
            Flag("load", "s|m|l|xl", "Workload size: \(sizes). Default: s."),
            Flag("prefix", "PREFIX", "Prefix of the test keys. Default: \(prefix)."),
            Flag("auto-compact", "Compact the history after the test."),
            Flag("auto-defrag", "Defragment after the test."),
        ]
    }

    static let checkCommands: [Command] = [
        command(
            "check perf", "Check whether the cluster sustains a write load.",
            loadFlags("/etcdctl-check-perf/", "150, 1,000, 8,000 or 15,000 writes per second") + [
                Flag("duration", "DURATION", "Duration of the test. Default: 1m.")
            ], notes: "Exit status: 1 if the check fails.", run: checkPerformance),
        command(
            "check datascale", "Measure the first endpoint's memory use for a given number of keys.",
            loadFlags("/etcdctl-check-datascale/", "10,000, 100,000, 1,000,000 or 3,000,000 keys"), run: checkDataScale),
    ]

    private static func load<Load>(_ run: Invocation, _ loads: [String: Load]) throws(CommandFailure) -> Load {
        let name = run.words.values["load"] ?? "s"
        let short = ["small": "s", "medium": "m", "large": "l", "xLarge": "xl"][name] ?? name
        guard let load = loads[short] else { throw CommandFailure("unknown load option \(name)", exitCode: 4) }
        return load
    }

    /// Runs puts below a prefix that has to be empty, and deletes them whatever happens.
    private static func measure(
        _ run: Invocation, prefix: String, clients: Int, _ workload: CheckWorkload, _ amount: LoadAmount
    ) throws(CommandFailure) -> Summary {
        let client = try run.cluster()
        let range = prefixRange(prefix.argumentBytes)
        guard try run.ask(RangeRequest(key: range.key, rangeEnd: range.end, limit: 1)).kvs.isEmpty else {
            let name = GoText.quoted(prefix.argumentBytes)
            throw CommandFailure("prefix \(name) has keys. Delete with 'etcdctl del --prefix \(prefix)' first", exitCode: 3)
        }
        var settings = LoadSettings(client.endpoints)
        settings.security = client.settings.security
        settings.clients = clients
        settings.connections = clients
        do throws(ClientFailure) { settings.token = try client.token() } catch { throw CommandFailure(error) }
        let generator = LoadGenerator(settings)
        defer { generator.close() }
        Interruption.watch()
        let bar = ProgressBar()
        defer { bar?.finish() }
        let result: CrewResult
        do throws(BenchmarkFailure) {
            try generator.connect(bar: bar)
            result = try generator.run(workload, amount)
        } catch { throw CommandFailure(error.description) }
        try clean(run, range)
        return Summary(result.statistics[0], took: result.took)
    }

    private static func clean(_ run: Invocation, _ range: (key: [UInt8], end: [UInt8])) throws(CommandFailure) {
        let deleted = try run.ask(DeleteRangeRequest(key: range.key, rangeEnd: range.end), timeout: .seconds(30))
        if run.isOn("auto-compact"), let revision = deleted.header?.revision {
            run.output.line("Compacting with revision \(revision)")
            _ = try run.ask(CompactionRequest(revision: revision, physical: true), timeout: .seconds(30))
            run.output.line("Compacted with revision \(revision)")
        }
        guard run.isOn("auto-defrag") else { return }
        for endpoint in try endpoints(run) {
            run.output.line("Defragmenting \(GoText.quoted(endpoint.name))")
            _ = try run.ask(DefragmentRequest(), at: endpoint.address, timeout: .seconds(30))
            run.output.line("Defragmented \(GoText.quoted(endpoint.name))")
        }
    }

    private static func checkPerformance(_ run: Invocation) throws(CommandFailure) {
        let load = try load(run, ["s": (150, 50), "m": (1_000, 200), "l": (8_000, 500), "xl": (15_000, 1_000)])
        let time = try run.options.duration("duration") ?? .seconds(60)
        let prefix = run.words.values["prefix"] ?? "/etcdctl-check-perf/"
        let summary = try measure(
            run, prefix: prefix, clients: load.1, CheckWorkload(prefix: prefix, keySize: 256, valueSize: 1_024),
            LoadAmount(total: .max, duration: time, rate: load.0))
        var isGood = tellErrors(summary, run)
        func judge(_ holds: Bool, _ good: String, _ bad: String) {
            run.output.line(holds ? "PASS: \(good)" : bad)
            isGood = isGood && holds
        }
        let rate = Int(summary.rate) + 1
        let (slowest, deviation) = (GoText.decimal(summary.slowest, 6), GoText.decimal(summary.deviation, 6))
        judge(summary.rate / Double(load.0) > 0.9, "Throughput is \(rate) writes/s", "FAIL: Throughput too low: \(rate) writes/s")
        judge(summary.slowest <= 0.5, "Slowest request took \(slowest)s", "Slowest request took too long: \(slowest)s")
        judge(summary.deviation <= 0.1, "Stddev is \(deviation)s", "Stddev too high: \(deviation)s")
        run.output.line(isGood ? "PASS" : "FAIL")
        if !isGood { throw CommandFailure.alreadyTold(1) }
    }

    private static func tellErrors(_ summary: Summary, _ run: Invocation) -> Bool {
        guard !summary.errors.isEmpty else { return true }
        run.output.line("FAIL: too many errors")
        for error in summary.errors { run.output.line("FAIL: ERROR(\(error.text)) -> \(error.count)") }
        return false
    }

    private static func checkDataScale(_ run: Invocation) throws(CommandFailure) {
        let load = try load(run, ["s": (10_000, 50), "m": (100_000, 200), "l": (1_000_000, 500), "xl": (3_000_000, 1_000)])
        let prefix = run.words.values["prefix"] ?? "/etcdctl-check-datascale/"
        let before = try residentBytes(run, "before")
        run.output.line(
            "Start data scale check for work load [\(load.0) key-value pairs, 1024 bytes per key-value, \(load.1) concurrent clients]."
        )
        run.output.flush()
        let workload = CheckWorkload(prefix: prefix, keySize: 512, valueSize: 512)
        let summary = try measure(run, prefix: prefix, clients: load.1, workload, LoadAmount(total: load.0))
        let after = try residentBytes(run, "after")
        guard tellErrors(summary, run) else { throw CommandFailure.alreadyTold(1) }
        run.output.line("PASS: Approximate system memory used : \(GoText.decimal((after - before) / 1_048_576, 2)) MB.")
    }

    /// As the first endpoint's metrics have it.
    private static func residentBytes(_ run: Invocation, _ when: String) throws(CommandFailure) -> Double {
        let client = try run.cluster()
        guard let page = MemberClient().metrics(at: client.endpoints[0], client.settings.security),
            let bytes = page.value("process_resident_memory_bytes")
        else { throw CommandFailure("FAIL: Could not read process_resident_memory_bytes \(when) the put operations.") }
        return bytes
    }
}

/// Puts of random keys below a prefix.
private struct CheckWorkload: Workload {
    let parts = ["put"]
    private let prefix: [UInt8]
    private let padding: [UInt8]
    private let value: [UInt8]
    private var random = SeededRandom.unpredictable()

    init(prefix: String, keySize: Int, valueSize: Int) {
        self.prefix = prefix.argumentBytes
        padding = [UInt8](repeating: 0, count: keySize - 8)
        value = [UInt8](repeating: 0, count: valueSize)
    }

    mutating func begin(_ operation: Int, by client: Int, now: UInt64, into message: inout ByteWriter) -> Procedure {
        let number = withUnsafeBytes(of: random.next()) { Array($0) }
        PutRequest(key: prefix + number + padding, value: value).encode(into: &message)
        return .kvPut
    }
}
