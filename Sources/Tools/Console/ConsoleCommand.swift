import Addresses
import Budget
import ClusterAccess
import CommandLine
import Glibc
import HTTP
import LinuxHost
import NIOCore
import Polling

/// `quorate console`: a web page that shows a cluster and its keys.
public enum ConsoleCommand {
    public static let command: Command = Command(
        "console", "Serve a web console for a cluster's members, backups and keys.",
        [
            Flag("listen", "HOST:PORT", "Address to listen on. Default: a free port of 127.0.0.1."),
            Flag("write", "Allow creating, editing and deleting keys."),
            Flag("backups", "URL", "Backup location to show, such as s3://BUCKET/PREFIX. Default: that of this host.").once,
            Flag("proxy-url", "URL", "Metrics URL of the proxy to show. Default: this host's proxy.").once,
        ] + ControlOptions.flags.filter { !["write-out", "hex", "debug"].contains($0.name) },
        notes: "Prints a URL that opens one browser session, and a new URL each time one is used. Runs until interrupted.",
        examples: [
            "Browse this host's cluster, read-only": "",
            "Allow edits, on a port that you forward with SSH": "--write --listen 127.0.0.1:8080",
        ],
        run: run)

    /// Bounds the memory of one response from the cluster.
    private static let longestResponse: Int = 64 << 20

    private static func run(_ call: CommandCall) throws(CommandFailure) -> Int32 {
        ProcessSignals.unblock()
        // A script may close standard output after the first URL.
        signal(SIGPIPE, SIG_IGN)
        let words = try call.words()
        let invocation = try Invocation(words)
        _ = try invocation.operands(0...0, "console takes no arguments")
        let (host, port) = try listenAddress(words.values["listen"] ?? "127.0.0.1:0")
        let api = try ConsoleAPI(invocation, longestResponse: longestResponse)
        let gate = AccessGate(listenHost: host)
        let group = PollingEventLoopGroup()
        var configuration = ServerConfiguration()
        configuration.browsers = nil
        configuration.http1.maximumBodyBytes = 16 << 20
        configuration.http1.maximumQueuedOutput = 2 * longestResponse
        configuration.budget = MemoryBudget(total: 512 << 20, shareLimit: 128 << 20)
        let router = ConsoleRouter(api, gate)
        let server: HTTPServer
        do {
            server = try HTTPServer.make(group: group, configuration: configuration) { loop in
                ServerApplication(http2: HTTPOverHTTP2(router: router, loop: loop), http1: router)
            }.wait()
            let endpoint = try server.listen(on: .tcp(host: host, port: port)).wait()
            if !gate.isLoopbackOnly {
                invocation.warn("\(host) is not a loopback address, and the console does not encrypt its traffic; prefer ssh -L")
            }
            _ = fail("Open this URL in a browser (\(api.allowsWrites ? "edits allowed" : "read-only")). It works once.\n", 0)
            router.announce(port: endpoint.port ?? port)
        } catch { throw CommandFailure("--listen: \(error)") }
        withExtendedLifetime((server, group)) { waitForTermination() }
        return 0
    }

    /// Not inlined: Swift 6.3's optimizer does not terminate on an endless loop in ``run(_:)``.
    @inline(never) private static func waitForTermination() { while pause() == -1 {} }

    private static func listenAddress(_ text: String) throws(CommandFailure) -> (host: String, port: Int) {
        guard let colon = text.lastIndex(of: ":"), let port = UInt16(text[colon...].dropFirst()),
            let host = AccessGate.host(of: text), !host.isEmpty
        else { throw .usage("--listen \(text): expected HOST:PORT, such as 127.0.0.1:8379") }
        return (host, Int(port))
    }
}
