import Bytes
import ClusterAccess
import CommandLine
import Enrolment
import Glibc
import LinuxHost
import Telemetry

/// `quorate debug`: writes an archive for a bug report.
public enum DebugCommand {
    private static let notice: String =
        "The archive contains no values, private keys, passwords or tokens. It does contain addresses, host names and paths, "
        + "and its logs may contain key names and user names."
    private static let maximumRunsPerSecond: Int = 100

    /// - Parameter version: of this binary.
    public static func command(version: String) -> Command {
        Command(
            "debug [URL...]", "Write an archive for a bug report: versions, settings, status, metrics and recent logs.",
            StatusCommand.tlsFlags.map(\.once) + [
                Flag("dir", "DIRECTORY", "Report on the daemons that init or join set up in this directory.").once,
                Flag("log", "FILE", "Also collect this log, such as a daemon's redirected output. May be repeated."),
                Flag(
                    "output", "FILE",
                    "The archive, which must not exist, or - for standard output. Default: quorate-debug-TIME.tar.gz."
                ).once,
                Flag("write-out", letter: "w", "LAYOUT", "Output format: text or json."),
            ],
            notes: "The daemons are found as by quorate status. For a URL, only status, version, health and metrics are "
                + "collected. No quorum is needed, and collection ends after \(DebugContents.timeoutSeconds) seconds. \(notice) "
                + "Exit status: 0 if the archive was written, even with parts missing, 1 if it was not, 2 for invalid arguments.",
            examples: ["Collect from this host's daemons": "--output report.tar.gz"]
        ) { (call) throws(CommandFailure) in try run(call, version: version) }
    }

    private static func run(_ call: CommandCall, version: String) throws(CommandFailure) -> Int32 {
        ProcessSignals.unblock()
        let words: CommandWords = try call.words(exitCode: 2)
        let layout: String = words.values["write-out"] ?? "text"
        guard layout == "text" || layout == "json" else { return call.failUsage(.usage("--write-out: expected text or json")) }
        let (output, logs): (String?, [String]) = (words.values["output"], words.all("log"))
        let subjects: [DebugSubject]
        do throws(CommandFailure) {
            guard output != "-" || isatty(STDOUT_FILENO) == 0 else { throw .usage("--output -: standard output is a terminal") }
            guard logs.count <= RecentLogs.maximumFiles else {
                throw .usage("--log may be given at most \(RecentLogs.maximumFiles) times")
            }
            for path in logs where access(path, R_OK) != 0 { throw .usage("--log \(path): \(String(cString: strerror(errno)))") }
            subjects = try DebugSubject.find(words)
        } catch { return call.failUsage(error) }
        let now: Int64 = SystemClock.wallSeconds()

        let redaction: Redaction = Redaction(secrets: subjects.flatMap(\.secrets))
        var jobs: [DebugContents.Job] = [HostReport.job(version: version)]
        jobs += subjects.flatMap { DaemonReport(subject: $0, redaction: redaction, hasGivenLogs: !logs.isEmpty).jobs }
        jobs += logs.enumerated().map { index, path in
            let name: String = "log-\(index + 1).txt"
            return DebugContents.Job(name: name) { RecentLogs(redaction: redaction).addFile(path, as: name, to: $0) }
        }
        var (files, missing): ([String: String], [String: String]) = DebugContents.collect(jobs)
        let status: [String] = subjects.flatMap { subject in
            DaemonReport.statusParts.compactMap { files.removeValue(forKey: subject.name + "/" + $0) }
        }
        if !status.isEmpty { files["status.txt"] = status.joined() }
        // An error may quote a setting.
        missing = missing.mapValues { redaction.line($0).onOneLine }
        let omissions: [(key: String, value: String)] = missing.sorted { $0.key < $1.key }
        let omissionLines: String = omissions.map { "not collected: \($0.key): \($0.value)\n" }.joined()
        let names: [String] = (files.keys + ["manifest.txt"]).sorted()
        files["manifest.txt"] = "\(notice)\n\n\(names.joined(separator: "\n"))\n\n\(omissionLines)"
        let path: String = try write(files, time: now, to: output)

        let summary: JSON = JSON([
            "path": .string(path), "files": .array(names.map(JSON.string)),
            "not_collected": .array(omissions.map { JSON(["name": .string($0.key), "reason": .string($0.value)]) }),
        ])
        let target: String = path == "-" ? "the archive to standard output" : path
        let text: String =
            layout == "json" ? summary.text() : "\(omissionLines)Wrote \(target) (\(names.count) files).\n\(notice)"
        if path == "-" { return fail(text + "\n", 0) }
        print(text)
        return 0
    }

    /// Returns the path. A default name that is taken gets a number.
    private static func write(_ files: [String: String], time: Int64, to output: String?) throws(CommandFailure) -> String {
        let stem: String = "quorate-debug-" + CalendarTime(seconds: time).formatted("%Y%m%dT%H%M%SZ")
        for number in 1...(output == nil ? maximumRunsPerSecond : 1) {
            let folder: String = number == 1 ? stem : "\(stem)-\(number)"
            let path: String = output ?? folder + ".tar.gz"
            if try TarArchive.write(files, in: folder, time: time, to: path) { return path }
        }
        throw CommandFailure("cannot create \(output ?? stem + ".tar.gz"): \(String(cString: strerror(EEXIST)))")
    }
}
