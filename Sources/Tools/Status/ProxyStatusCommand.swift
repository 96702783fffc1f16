import Addresses
import Bytes
import ClusterAccess
import CommandLine
import Configuration
import Daemon
import Glibc
import HTTP
import LocalHost
import TLS
import Telemetry

/// `quorate proxy status`: a running proxy's endpoints, as a table.
public enum ProxyStatusCommand {
    static let directoryFlag: Flag = Flag(
        "data-dir", "DIRECTORY",
        "Data directory of the proxy. Default: default.proxy if it exists, or else that of this host's unit.")

    public static let command: Command = Command(
        "proxy status", "Show the endpoints of a running proxy.",
        [
            directoryFlag,
            Flag(
                "url", "URL", "One of the proxy's --listen-metrics-urls, or of its --listen-client-urls with --mode http."
            ),
            Flag(
                "check-restart",
                "Only check that a restart of this host's unit would refuse no connected client; exit with 1 if it would."),
            Flag("json", "Print the JSON response of /proxy/endpoints."),
        ], notes: "Exit status: 0 if an endpoint is serving, 1 if none is, 2 if the proxy cannot be queried.",
        examples: ["See which members this host's proxy can use": ""], run: run
    ).reporting()

    private static func run(_ call: CommandCall) throws(CommandFailure) -> Int32 {
        let words = try call.words(exitCode: 2)
        if let word = words.others.first { throw CommandFailure("unknown argument \"\(word)\"", exitCode: 2) }
        let address = try address(words)
        let response = LocalPages().get(address, "/proxy/endpoints", TLSClientSettings())
        if words.isOn("check-restart") {
            guard let warning = UpgradeCheck.obstacleToRestart(try? JSON(parsing: response.get().body)) else { return 0 }
            print(warning)
            return 1
        }
        do {
            let text = try response.get().text
            let document = try JSON(parsing: text)
            CommandReport.merge(document)
            print(words.isOn("json") ? text : table(document), terminator: "")
            return document["serving"] == .bool(true) ? 0 : 1
        } catch {
            let reason = (error as? LocalPages.Problem)?.reason ?? "\(error)"
            CommandReport.setError("cannot query \(address): \(reason)")
            print("quorate proxy status: cannot query \(address): \(reason.onOneLine)")
            return 2
        }
    }

    private static func address(_ words: CommandWords) throws(CommandFailure) -> EndpointAddress {
        if let text = words.values["url"] {
            guard let url = try? EndpointAddress(parsing: text), !url.isSecure else {
                throw CommandFailure("--url needs http://HOST:PORT or unix://PATH", exitCode: 2)
            }
            return url
        }
        return socket(words)
    }

    static func socket(_ words: CommandWords) -> EndpointAddress {
        let local = "default.proxy"
        let directory = words.values["data-dir"] ?? (access(local, F_OK) == 0 ? local : HostUnits.proxyDirectory() ?? local)
        return EndpointAddress(scheme: .unix, socketPath: ProxyConfiguration.statusSocket(in: directory))
    }

    /// One line an endpoint, in columns.
    private static func table(_ document: JSON) -> String {
        guard case .array(let endpoints)? = document["endpoints"] else { return "" }
        let fields: KeyValuePairs<String, String> = [
            "ENDPOINT": "endpoint", "STATE": "state", "MEMBER": "member_id", "LEADER": "is_leader", "VERSION": "version",
            "REVISION": "revision", "PROBE MS": "probe_latency_ms", "IN FLIGHT": "in_flight", "SUCCEEDED": "succeeded",
            "FAILED": "failed", "EJECTIONS": "ejections", "ZONE": "zone", "PROBLEM": "problem",
        ]
        func text(_ field: String) -> String { ReportColumn.text(document[field]).onOneLine }
        return "mode \(text("mode")), cluster \(text("cluster_id")), zone \(text("zone"))\n"
            + ReportColumn.table(fields.map { ReportColumn($0.key, $0.value) }, endpoints)
            + (document["write_problem"]?.string.map { "warning: writes fail: \($0.onOneLine)\n" } ?? "")
            + ["member_list_problem", "client_problem"].compactMap { document[$0]?.string }.map { "warning: \($0.onOneLine)\n" }
            .joined()
            + ExpirySummary(document).lines.map { $0 + "\n" }.joined()
    }
}
