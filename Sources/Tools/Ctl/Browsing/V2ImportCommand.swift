import Bytes
import ClusterAccess
import CommandLine
import EtcdAPI
import EtcdClient
import Host
import LinuxHost
import LocalHost
import V2API
import WAL

/// `ctl import --v2-prefix`.
final class V2ImportCommand {
    private static let maximumInputBytes: Int = 1 << 30
    /// The members' default limit for a request, less what a transaction adds to a value.
    private static let usualValueBytes: Int = (3 << 19) - (8 << 10)

    private let client: ClusterClient

    private init(_ client: ClusterClient) { self.client = client }

    /// - Parameter filter: the prefix of the v2 keys to import.
    static func run(_ run: Invocation, into prefix: [UInt8], filter: [UInt8]) throws(CommandFailure) {
        guard !prefix.isEmpty else { throw CommandFailure("--v2-prefix must not be empty", exitCode: 128) }
        // A password on standard input precedes the listing.
        let client: ClusterClient = try run.cluster()
        let input: [UInt8] = try readInput()
        // The tag of a snapshot's checksum, which no text begins with.
        let isSnapshot: Bool = input.first == 0x08
        let nodes: [V2Import.Node]
        do {
            nodes = try V2Import(isSnapshot ? [try listing(ofSnapshot: input)] : try listings(input), prefix: filter).nodes
        } catch { throw CommandFailure("cannot read the v2 store: \(error); nothing was imported", exitCode: 3) }
        warn(about: nodes, run)
        if !isSnapshot {
            run.warn("a listing has no names that begin with an underscore, such as /_locks, but etcd's .snap file has")
        }
        warnWithoutCompaction(client, run)
        if !nodes.isEmpty { CommandReport.markChanged() }
        if run.isOn("dry-run") {
            for node in nodes { run.output.line(node.path.escaped + (node.value == nil ? "/" : "")) }
        } else {
            var progress: TerminalProgress = TerminalProgress("import", isWanted: !run.isEtcdctl)
            defer { progress.clear() }
            let writer: V2ImportWriter = V2ImportWriter(V2Layout(prefix: prefix), V2ImportCommand(client))
            do throws(V2Import.Problem) { try writer.write(nodes) { progress.show(done: $0, of: nodes.count) } } catch {
                throw CommandFailure("\(error). The import is incomplete: repeat it once that is fixed")
            }
        }
        let files: Int = nodes.count { $0.value != nil }
        CommandReport.merge(.fields(["keys": .count(files), "directories": .count(nodes.count - files)]))
        run.output.line(
            "\(run.isOn("dry-run") ? "would import" : "imported") \(files) keys and \(nodes.count - files) directories, "
                + "\(nodes.count { $0.ttl != nil }) of them with a TTL")
    }

    private static func warn(about nodes: [V2Import.Node], _ run: Invocation) {
        for node in nodes {
            if node.path.description.unicodeScalars.contains("\u{fffd}") {
                run.warn(
                    "the name \(node.path.escaped) contains U+FFFD: keys whose names differ only in bytes that are not UTF-8 become one"
                )
            }
            guard let value = node.value else { continue }
            if value.count > usualValueBytes {
                run.warn(
                    "\(node.path.escaped) has \(value.count) bytes: the members need a --max-request-bytes above their default")
            }
            if ByteText(value).description.unicodeScalars.contains("\u{fffd}") {
                run.warn("\(node.path.escaped) contains U+FFFD, which etcd's v2 API shows for bytes that are not UTF-8")
            }
        }
    }

    private static func warnWithoutCompaction(_ client: ClusterClient, _ run: Invocation) {
        let pages: LocalPages = LocalPages()
        let text: String? = client.endpoints.reduce(nil) {
            $0 ?? (try? pages.get($1, "/metrics", client.settings.security).get().text)
        }
        var check: V2CompactionCheck = V2CompactionCheck()
        if let finding = check.finding(MetricsPage(text ?? "").value) { run.warn("\(finding); \(V2CompactionCheck.advice)") }
    }

    private static func readInput() throws(CommandFailure) -> [UInt8] {
        var input: [UInt8] = []
        while case let chunk = try StandardStreams.read(atMost: 1 << 20), !chunk.isEmpty {
            input += chunk
            guard input.count <= maximumInputBytes else {
                throw CommandFailure("standard input is longer than 1 GiB: import one directory at a time", exitCode: 3)
            }
        }
        return input
    }

    /// One document in any layout, or one on each line.
    private static func listings(_ input: [UInt8]) throws -> [JSON] {
        let text: [UInt8] = try TextLines.utf8(input)
        let lines: [ArraySlice<UInt8>] = TextLines.split(text).filter { !$0.allSatisfy(\.isBlank) }
        guard lines.count > 1, let first = try? JSON(parsing: Array(lines[0])) else { return [try JSON(parsing: text)] }
        return try [first] + lines.dropFirst().map { try JSON(parsing: Array($0)) }
    }

    /// In etcd's Raft snapshot, the keys of clients are below `/1`.
    private static func listing(ofSnapshot file: [UInt8]) throws -> JSON {
        let now: Int64 = SystemClock.wallSeconds()
        func node(_ stored: JSON) -> JSON {
            let children: [JSON.Field]? = stored["Children"]?.object
            // A permanent node expires in the year 1, which is no valid time here.
            let ttl: Int64? = stored["ExpireTime"]?.string.flatMap { TimeText.parse($0) }.map { $0 + 1 - now }
            return .presentFields([
                "key": stored["Path"]?.string.map { .string(String(decoding: $0.utf8.dropFirst(2), as: UTF8.self)) },
                "dir": .bool(children != nil), "value": children == nil ? stored["Value"] : nil, "ttl": ttl.map(JSON.count),
                "nodes": children.map { .array($0.map { node($0.value) }) },
            ])
        }
        let store: JSON = try JSON(parsing: try SnapshotDirectory.decode(file, file: "standard input").data)
        guard let keys = store["Root"]?["Children"]?["1"] else { throw CommandFailure("the snapshot has no v2 keys") }
        return .fields(["action": .string("get"), "node": node(keys)])
    }
}

extension V2ImportCommand: V3Transport {
    var now: Instant { SystemClock.now() }
    var wallTime: Int64 { Int64(SystemClock.wallNanoseconds() / 1_000_000) }
    var hasLeader: Bool { true }
    var isClientWaiting: Bool { true }

    func hold(_ bytes: Int) -> V3Error? { nil }

    /// The client logs in by itself.
    func call(
        _ procedure: Procedure, _ request: [UInt8], token: String?, _ completion: @escaping (Result<[UInt8], V3Error>) -> Void
    ) {
        completion(client.call(procedure, request).mapError { V3Error($0.refusal?.code ?? .unavailable, $0.description) })
    }
}
