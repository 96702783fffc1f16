import Bytes
import ClusterAccess
import CommandLine
import EtcdAPI
import EtcdClient
import Glibc
import LinuxHost
import LocalHost

extension ControlCommand {
    static let watchCommand: Command = command(
        "watch KEY [END] [-- COMMAND...]", "Print changes as they happen, and optionally run a command for each.",
        [
            Flag("prefix", "Watch all keys with the prefix KEY."),
            Flag("rev", "REVISION", "Start at this revision."),
            Flag("prev-kv", "Also print the previous key and value."),
            Flag("progress-notify", "Print periodic progress notifications."),
            Flag("interactive", letter: "i", nil, "Read \"watch KEY\" and \"progress\" from standard input."),
            Flag("resume", "FILE", "Resume from the revision saved in this file, which is updated after each revision."),
        ],
        notes: "The command receives ETCD_WATCH_REVISION, ETCD_WATCH_EVENT_TYPE, ETCD_WATCH_KEY and ETCD_WATCH_VALUE. "
            + "Exit status: 5 if the server canceled the watch, 7 if the --resume revision was compacted.", run: watch)

    private static func watch(_ run: Invocation) throws(CommandFailure) {
        if run.isOn("interactive") { return try InteractiveWatch(run).go() }
        let subject = try WatchSubject(run.words, run.options)
        var file = try run.words.values["resume"].map { (path) throws(CommandFailure) in try WatchPositionFile(path) }
        var request = subject.request
        if let next = file?.next { request.startRevision = next }
        // The watch itself may have heard of more than was handled.
        var handled = WatchPosition(request)
        let watch = ResumingWatch(try run.cluster(), request)
        // A watch waits for its member instead of failing.
        if let advice = run.proxyAdvice() { run.warn(advice) }
        while true {
            let response: WatchResponse?
            do throws(ClientFailure) { response = try watch.next() } catch { throw CommandFailure(error) }
            guard let response else { continue }
            for part in file == nil ? [response] : response.revisions {
                if !part.created || part.canceled { try WatchAnswer.show(part, run, command: subject.command) }
                guard !part.canceled else { break }
                // What was printed and handed to the command counts as handled. So does that nothing had happened yet.
                handled.received(part)
                if handled.next > 0 { try file?.save(handled.next) }
            }
            if response.canceled {
                let wasCompacted = response.compactRevision > 0
                throw CommandFailure("watch is canceled by the server", exitCode: wasCompacted && file != nil ? 7 : 5)
            }
        }
    }
}

extension WatchResponse {
    /// A response for each revision that this one tells of, or itself where it tells of none.
    fileprivate var revisions: [WatchResponse] {
        var parts: [WatchResponse] = []
        for event in events {
            if let last = parts.last?.events.last, last.kv?.modRevision == event.kv?.modRevision {
                parts[parts.count - 1].events.append(event)
            } else {
                var part = self
                part.events = [event]
                parts.append(part)
            }
        }
        return parts.isEmpty ? [self] : parts
    }
}

/// What `watch` was asked to follow, and the program that is run for each event.
struct WatchSubject {
    let request: WatchCreateRequest
    let command: [String]

    init(_ words: CommandWords, _ options: ControlOptions) throws(CommandFailure) {
        let (key, end) = (options.text("watch-key"), options.text("watch-range-end"))
        guard !key.isEmpty || end.isEmpty else {
            throw .usage("ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END=\(GoText.quoted(end))")
        }
        let split = words.separator ?? words.others.count
        command = Array(words.others[split...])
        guard words.separator == nil || !command.isEmpty else {
            throw .usage("bad number of arguments (found separator --, but no commands)")
        }
        var names = Array(words.others[..<split])
        if !key.isEmpty {
            guard names.isEmpty else { throw .usage("bad number of arguments (found conflicting environment key)") }
            names = end.isEmpty ? [key] : [key, end]
        }
        guard let name = names.first, names.count <= 2 else { throw .usage("bad number of arguments") }
        guard names.count == 1 || !words.isOn("prefix") else {
            throw .usage("`range_end` and `--prefix` are mutually exclusive")
        }
        let range = try KeyRequests.range(words, name, names.count > 1 ? names[1] : nil)
        var revision: Int64 = 0
        if let text = words.values["rev"] {
            revision = try Numbers.decimal(text, "invalid argument for \"--rev\" flag: ", exitCode: 1)
        }
        request = WatchCreateRequest(
            key: range.key, rangeEnd: range.end, startRevision: max(0, revision),
            progressNotify: words.isOn("progress-notify"), prevKv: words.isOn("prev-kv"))
    }
}

/// Prints what a watch tells, and runs the command that was given for each event.
enum WatchAnswer {
    static func show(_ response: WatchResponse, _ run: Invocation, command: [String]) throws(CommandFailure) {
        let revision = response.header?.revision ?? 0
        if response.canceled {
            let reason = response.compactRevision > 0 ? EtcdError.compacted.message : response.cancelReason
            _ = fail("watch was canceled (\(reason))\n", 1)
        } else if response.events.isEmpty {
            run.output.line("progress notify: \(revision)")
        }
        try run.show(
            response, json: { json(response) },
            fields: { lines in
                lines.header(response.header)
                for event in response.events {
                    lines.plain("Type", name(event))
                    if let before = event.prevKv { lines.pair(before, prefix: "Prev") }
                    lines.pair(event.kv ?? KeyValue())
                }
            }
        ) { output in
            for event in response.events {
                output.line(name(event))
                if let before = event.prevKv { run.printPair(before) }
                run.printPair(event.kv ?? KeyValue())
            }
        }
        try run.deliver()
        guard !command.isEmpty else { return }
        for event in response.events { try handOver(event, revision, command) }
    }

    private static func handOver(_ event: Event, _ revision: Int64, _ command: [String]) throws(CommandFailure) {
        let code = try ChildProcess.run(
            command,
            environment: [
                ("ETCD_WATCH_REVISION", "\(revision)"), ("ETCD_WATCH_EVENT_TYPE", GoText.quoted(name(event))),
                ("ETCD_WATCH_KEY", GoText.quoted(event.kv?.key ?? [])),
                ("ETCD_WATCH_VALUE", GoText.quoted(event.kv?.value ?? [])),
            ])
        guard code == 0 else {
            throw CommandFailure(
                "command [\(command.map { GoText.quoted($0) }.joined(separator: " "))] error (exit status \(code))")
        }
    }

    private static func name(_ event: Event) -> String { event.type == .delete ? "DELETE" : "PUT" }

    private static func json(_ response: WatchResponse) -> String {
        let events = response.events.map { GoJSON.text($0) }.joined(separator: ",")
        return "{\"Header\":\(GoJSON.text(response.header ?? ResponseHeader())),\"Events\":[\(events)],"
            + "\"CompactRevision\":\(response.compactRevision),\"Canceled\":\(response.canceled),\"Created\":\(response.created)}"
    }
}

/// Where a watch goes on after the program was ended: the first revision that was not handled, in a small file.
///
/// It is written over in place, after each revision: one call of a few bytes, of which a program that is killed has made all or nothing. The
/// disk may have an older one after a power loss, from which the watch repeats more and loses nothing.
struct WatchPositionFile {
    private let path: String
    private(set) var next: Int64?
    /// Open until the program ends.
    private var descriptor: Int32?

    init(_ path: String) throws(CommandFailure) {
        self.path = path
        guard access(path, F_OK) == 0 else { return }
        guard let bytes = SmallFile.read(path) else { throw failure }
        let text = String(decoding: bytes, as: UTF8.self).filter { !$0.isWhitespace }
        guard let revision = Int64(text), revision > 0 else {
            throw CommandFailure("\(path): expected a revision, found \(GoText.quoted(text))", exitCode: 6)
        }
        next = revision
    }

    mutating func save(_ revision: Int64) throws(CommandFailure) {
        // As long as the largest number, so that nothing of the one before is left.
        let digits = "\(revision)\n"
        let text = Array((String(repeating: " ", count: max(0, 20 - digits.utf8.count)) + digits).utf8)
        guard let descriptor else {
            if let problem = SmallFile.write(text, to: path) { throw CommandFailure(problem, exitCode: 6) }
            let opened = open(path, O_WRONLY | O_CLOEXEC)
            guard opened >= 0 else { throw failure }
            self.descriptor = opened
            return
        }
        guard pwrite(descriptor, text, text.count, 0) == text.count else { throw failure }
    }

    private var failure: CommandFailure { CommandFailure("\(path): \(String(cString: strerror(errno)))", exitCode: 6) }
}
