import Addresses
import Bytes
import ClusterAccess
import CommandLine
import EtcdAPI
import LocalHost
import TLS
import Telemetry

/// `quorate proxy clients`: who uses this host's proxy. A member sees only the proxy's connections.
public enum ProxyClientsCommand {
    public static let command: Command = Command(
        "proxy clients", "List the clients of this host's proxy, with their traffic during one second.",
        [
            ProxyStatusCommand.directoryFlag, Flag("limit", "COUNT", "List the busiest so many, up to 10000. Default: 100."),
            Flag("write-out", letter: "w", "FORMAT", "simple (default) or json."),
        ],
        notes: "It needs access to the proxy's data directory. USER is the name in a client's certificate, and - after a login "
            + "with a password: only members know a token's user, which `quorate ctl clients` shows.",
        examples: ["Find the five busiest clients on this host": "--limit 5"], run: run)

    private static func run(_ call: CommandCall) throws(CommandFailure) -> Int32 {
        let words: CommandWords = try call.words(exitCode: 2)
        if let word = words.others.first { throw CommandFailure("unknown argument \"\(word)\"", exitCode: 2) }
        guard let limit = UInt64(words.values["limit"] ?? "100"), (1...ActivityRequest.largestLimit).contains(limit) else {
            throw CommandFailure("--limit must be from 1 to \(ActivityRequest.largestLimit)", exitCode: 2)
        }
        let format: String = words.values["write-out"] ?? "simple"
        guard format == "simple" || format == "json" else {
            throw CommandFailure("--write-out must be simple or json", exitCode: 2)
        }
        let report: JSON = try report(ProxyStatusCommand.socket(words), limit: limit)
        if format == "json" {
            print(report.text(escaping: .minimal).visible)
        } else {
            print(ReportColumn.table(ReportColumn.traffic + [.throttled], report["clients"]?.array ?? []), terminator: "")
            if let open = report["connections"]?.uint64, open > limit {
                print("\(open) connections are open; --limit lists more.")
            }
        }
        return 0
    }

    private static func report(_ socket: EndpointAddress, limit: UInt64) throws(CommandFailure) -> JSON {
        let reason: String
        switch LocalPages().get(socket, "/proxy/clients/1000/\(limit)", TLSClientSettings()) {
        case .success(let response):
            if response.status == 200, let report = try? JSON(parsing: response.body) { return report }
            reason = response.status == 404 ? "the running proxy is older than this command: restart it" : response.text
        case .failure(let problem): reason = problem.reason
        }
        throw CommandFailure("cannot query \(socket): \(reason.onOneLine)")
    }
}
