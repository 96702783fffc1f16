import ClusterAccess
import CommandLine
import LoadGenerator

/// `quorate benchmark`: the load generator with the commands, flags and report of etcd's `benchmark`.
///
/// Exit status: 0 with a report, 1 where nothing was answered, 2 for wrong words, 130 when it was interrupted before.
public enum BenchmarkCommand {
    public static let table: CommandTable = CommandTable("quorate benchmark", commands)

    public static func run(_ arguments: [String]) -> Int32 {
        let match = table.find(arguments)
        if arguments.isEmpty || match.wantsHelp {
            print(table.help(match.path), terminator: "")
            return 0
        }
        if let command = match.command { return table.run(command, match.arguments) }
        let name = match.typed.joined(separator: " ")
        let reason = match.typed.isEmpty ? "missing command: see quorate help benchmark" : "unknown command: benchmark \(name)"
        return CommandFailure(reason, exitCode: 2).report()
    }

    private static func command(
        _ usage: String, _ summary: String, _ own: [Flag], notes: String = "", examples: Command.Examples = [:],
        run measure: @escaping @Sendable (inout BenchmarkRun) throws -> Int32
    ) -> Command {
        Command(usage, summary, own + flags, notes: notes, examples: examples) { (call) throws(CommandFailure) in
            let words = BenchmarkWords(try call.words(exitCode: 2))
            Interruption.watch()
            do {
                var run = try BenchmarkRun(call.command, words)
                return try measure(&run)
            } catch { throw CommandFailure(reason: error) }
        }
    }

    /// Flags of every `quorate benchmark` command, as etcd's benchmark names them, and a few of its own.
    private static let flags: [Flag] = [
        Flag("endpoints", "URL,...", "Endpoints to spread the connections over. Default: 127.0.0.1:2379."),
        Flag("conns", "COUNT", "Number of connections. Default: 1."),
        Flag("clients", "COUNT", "Number of clients, each with one request in flight. Default: 1."),
        Flag("precise", "Print numbers at full precision."), Flag("sample", "Also report per-second samples."),
        Flag("json", "Print the full report as one JSON object."),
        Flag("report-perfdash", "Also write percentiles to a file in $ARTIFACTS (default: ./_artifacts)."),
        .certificate, .privateKey, .caFile, .skipVerification,
        Flag("user", "NAME[:PASSWORD]", "User to authenticate as."),
        Flag("dial-timeout", "DURATION", "Connection timeout. Default: 5s."),
        Flag("auto-sync-interval", "DURATION", "Interval for refreshing the endpoints from the member list. Default: never."),
        Flag("target-leader", "Send requests to the leader only."),
    ].shared(in: FlagGroup("Benchmark flags", "Of every benchmark command."))

    private static let workload: FlagGroup = FlagGroup("Workload flags", "Of the benchmark commands that name them.")

    private static func total(_ what: String, _ usual: Int = 10_000) -> Flag {
        Flag("total", "COUNT", "Number of \(what). Default: \(usual).")
    }
    private static func keySize(_ usual: Int) -> Flag { Flag("key-size", "BYTES", "Size of each key. Default: \(usual).") }
    private static func valueSize(_ usual: Int) -> Flag {
        Flag("val-size", "BYTES", "Size of each value. Default: \(usual).")
    }
    private static let rate = Flag("rate", "COUNT", "Maximum requests per second. Default: unlimited.").shared(in: workload)
    private static let duration = Flag(
        "duration", "DURATION", "Run for this long, or until --total is reached if that is also set."
    ).shared(in: workload)
    private static let keySpace = Flag("key-space-size", "COUNT", "Number of distinct keys. Default: 1.").shared(in: workload)
    private static let sequential = Flag("sequential-keys", "Use keys in sequence instead of at random.").shared(in: workload)
    private static let yes = Flag(
        "yes", "Write more than 100,000 keys without confirmation, even if the cluster holds other data."
    ).shared(in: workload)
    private static let consistency = Flag(
        "consistency", "l|s", "Read consistency: l for linearizable (default), s for serializable."
    ).shared(in: workload)
    private static let putRate = Flag("put-rate", "COUNT", "Maximum puts per second. Default: unlimited.")
    private static let putTotal = Flag("put-total", "COUNT", "Number of puts. Default: 1000.").shared(in: workload)

    /// Notes of commands that write.
    private static let writes =
        "Writing more than 100,000 keys to a cluster that holds non-benchmark keys requires confirmation or --yes."

    private static let commands: [Command] = [
        command(
            "put", "Measure puts.",
            [
                total("puts"), duration, rate, keySize(8), valueSize(8), keySpace, sequential,
                Flag("compact-interval", "DURATION", "Interval between compactions. Default: never."),
                Flag("compact-index-delta", "COUNT", "Revisions to keep at each compaction. Default: 1000."),
                Flag("check-hashkv", "Run HashKV after the benchmark."), yes,
            ], notes: writes,
            examples: ["Measure 30 clients for ten seconds": "--endpoints 10.0.8.1:2379 --conns 30 --clients 30 --duration 10s"],
            run: { try $0.put() }),
        command(
            "range KEY [END]", "Measure reads of a key, or of the keys from KEY to END.",
            [
                total("reads"), duration, rate, consistency,
                Flag("limit", "COUNT", "Maximum number of keys per read."), Flag("count-only", "Request only the key count."),
                Flag("keys-only", "Omit values."), Flag("prefix", "Read all keys with the prefix KEY."),
                Flag("stream", "Stream the responses."), Flag("paginate", "Read in pages of 10,000 keys."),
            ], run: { try $0.range() }),
        command(
            "txn-put", "Measure transactions of puts.",
            [
                total("transactions"), duration, rate, keySize(8), valueSize(8), keySpace,
                Flag("txn-ops", "COUNT", "Puts per transaction. Default: 1."), yes,
            ], notes: writes, run: { try $0.transactionPut() }),
        command(
            "txn-mixed [KEY [END]]", "Measure a mix of read and write transactions.",
            [
                total("transactions"), duration, rate, keySize(8), valueSize(8), keySpace, consistency,
                Flag("rw-ratio", "RATIO", "Reads per put. Default: 1."),
                Flag("end-key", "END", "End of the read range; without KEY and END, reads cover all keys."),
                Flag("limit", "COUNT", "Maximum number of keys per read. Default: 1000."), yes,
            ], notes: writes, run: { try $0.mixed() }),
        command(
            "stm", "Measure software transactional memory: read keys, then write some if they are unchanged.",
            [
                total("transactions"), duration, rate, valueSize(8),
                Flag("keys", "COUNT", "Number of distinct keys. Default: 1."),
                Flag("keys-per-txn", "COUNT", "Keys read per transaction. Default: 1."),
                Flag("txn-wr-percent", "PERCENT", "Percentage of the keys read that are also written. Default: 50."),
                Flag(
                    "isolation", "c|r|s|ss",
                    "c: read committed; r: repeatable reads (default); s: serializable; ss: serializable snapshot."),
                Flag(
                    "stm-locker", "stm|lock-client|lock-rpc",
                    "Hold a client-side or server-side lock around each transaction; stm (default) takes no lock."), yes,
            ], notes: writes, run: { try $0.memory() }),
        command("lease-keepalive", "Measure lease renewals.", [total("renewals"), duration], run: { try $0.renewals() }),
        command(
            "watch", "Measure watcher creation and event delivery.",
            [
                Flag("streams", "COUNT", "Number of watch streams. Default: 10."),
                Flag("watch-per-stream", "COUNT", "Watchers per stream. Default: 100."),
                Flag("watched-key-total", "COUNT", "Number of watched keys, assigned round-robin. Default: 1."), putTotal,
                putRate,
                keySize(32),
                keySpace, sequential,
            ], run: { try $0.watch() }),
        command(
            "watch-get", "Measure reads while watchers catch up on the history of a key.",
            [
                Flag("watchers", "COUNT", "Number of watchers. Default: 10000."),
                Flag("streams", "COUNT", "Number of watch streams. Default: 1."),
                Flag("events", "COUNT", "Number of events in the history. Default: 8."),
            ], run: { try $0.watchGet() }),
        command(
            "watch-latency", "Measure the latency from a put to its watch events.",
            [
                Flag("streams", "COUNT", "Number of watch streams. Default: 10."),
                Flag("watchers-per-stream", "COUNT", "Watchers per stream. Default: 10."),
                Flag("prevkv", "Include the previous value in events."), putTotal,
                Flag("put-rate", "COUNT", "Puts per second; 0 for no limit. Default: 100."), keySize(32), valueSize(32),
                Flag("total", "COUNT", "Former name of --put-total."),
            ], run: { try $0.watchLatency() }),
        command(
            "kubernetes", "Simulate the etcd load of a Kubernetes cluster of a given size.",
            [
                Flag("nodes", "COUNT", "Number of nodes, each with 5 pods. Default: 1000."),
                Flag("duration", "DURATION", "Measurement time, after all objects are created. Default: 1m."),
                Flag("event-ttl", "DURATION", "TTL of Kubernetes events. Default: 1h1m."),
                Flag("compact-interval", "DURATION", "Interval between compactions. Default: 5m."),
                Flag("seed", "NUMBER", "Random seed for generated values. Default: 1."), yes,
            ],
            notes:
                "Each endpoint gets one simulated API server; --conns and --clients have no effect. The load is open-loop: "
                + "requests do not wait for earlier responses, and latency counts from their scheduled time. " + writes,
            examples: ["Simulate 5,000 nodes on a test cluster": "--endpoints 10.0.8.1:2379 --nodes 5000"],
            run: { try $0.kubernetes() }),
        command(
            "mvcc put", "Measure Quorate's MVCC store in-process, without a member, on a file in $TMPDIR.",
            [
                total("puts or transactions", 100), keySize(64),
                Flag("value-size", "BYTES", "Size of each value. Default: 64."),
                Flag("txn", "Write several keys per transaction."), Flag("txn-ops", "COUNT", "Puts per transaction. Default: 1."),
                Flag("batch-interval", "MILLISECONDS", "Maximum time between commits to the file. Default: 100."),
                Flag("batch-limit", "COUNT", "Maximum changes per commit. Default: 10000."),
                Flag("cpuprofile", "FILE", "Accepted for etcd compatibility; has no effect."),
                Flag("memprofile", "FILE", "Accepted for etcd compatibility; has no effect."),
            ], run: { try $0.store() }),
    ]
}
