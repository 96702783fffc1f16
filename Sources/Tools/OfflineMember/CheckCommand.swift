import Bytes
import CommandLine
import Configuration
import Records

/// `quorate check DATA-DIR`: looks at a data directory before a first start, and changes nothing.
public enum CheckCommand {
    public static let command: Command = Command(
        "check DATA-DIR", "Inspect a data directory and check whether a member can start on it.",
        [
            .walDirectory,
            Flag("write-out", letter: "w", "LAYOUT", "Output format: text or json."),
            Flag("compatibility-version", "VERSION", "Same as the member's flag: auto, 3.5, 3.6 or 3.7."),
        ],
        notes:
            "Reports which etcd and Quorate releases can open the directory. It is not modified, and must not be in use. "
            + "Exit status: 0 if quorate member would start and serve, 1 if not, 2 for invalid arguments, "
            + "75 if another process has the directory open.",
        examples: ["Check the data of the stopped quorate-member unit": "/var/lib/quorate/member"], run: run)

    private static func run(_ call: CommandCall) throws(CommandFailure) -> Int32 {
        let words = try call.words(exitCode: 2)
        let layout = words.values["write-out"] ?? "text"
        guard words.others.count == 1, layout == "text" || layout == "json",
            let version = CompatibilityVersion(rawValue: words.values["compatibility-version"] ?? "auto")
        else { return call.failUsage() }
        let directory = DataDirectory(words.others[0], walPath: words.values["wal-dir"])
        let check = try DirectoryCheck.onThreadOfItsOwn(directory, startedAs: version)
        let report = DirectoryReport(check)
        print(layout == "json" ? String(decoding: report.json.bytes(), as: UTF8.self) : report.text)
        return check.isInUse ? CommandFailure.inUse : check.refusals.isEmpty ? 0 : 1
    }
}
