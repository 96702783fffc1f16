import Addresses
import Bytes
import CommandLine
import EtcdAPI
import EtcdClient
import Glibc
import LocalHost

/// One `quorate ctl` command that was typed: its words, how it prints, and the client it asks with.
public final class Invocation {
    /// In which form answers are printed.
    public enum Layout: String { case simple, fields, json, protobuf, table }

    public let words: CommandWords
    public let options: ControlOptions
    public let layout: Layout
    public let isHex: Bool
    /// Started under that name: scripts may have a terminal that nobody watches, so there are no questions, escapes or progress lines.
    public let isEtcdctl: Bool
    public let output: TextOutput
    /// Whether members should notice little of what is asked, rather than answer it fast.
    public var givesWay = false
    /// See ``ClientSettings/listsRealMembers``.
    public var listsRealMembers: Bool
    private var client: ClusterClient?
    private var knownRelease: EtcdRelease?

    /// - Parameter context: values of flags that were not given; those of the file of contexts unless some are.
    public init(_ words: CommandWords, context: [String: String]? = nil, isEtcdctl: Bool = false) throws(CommandFailure) {
        self.words = words
        self.isEtcdctl = isEtcdctl
        listsRealMembers = !isEtcdctl
        output = TextOutput(isTerminal: !isEtcdctl && isatty(STDOUT_FILENO) != 0)
        let values = if let context { context } else { try ControlOptions.context(words) }
        options = ControlOptions(words, context: values)
        let name = options.text("write-out")
        guard let layout = Layout(rawValue: name.isEmpty ? "simple" : name) else {
            throw CommandFailure("unsupported output format", exitCode: 4)
        }
        self.layout = layout
        isHex = try options.isOn("hex")
    }

    /// Runs a command's work and then ``finish()``. Returns the exit code 0.
    public func perform(_ work: () throws(CommandFailure) -> Void) throws(CommandFailure) -> Int32 {
        do { try work() } catch {
            // An error of the command's own is the cause, even if its output was lost too.
            if error.description.isEmpty { try finish() } else { try? finish() }
            guard let advice = proxyAdvice() else { throw error }
            throw CommandFailure(error.description.isEmpty ? advice : "\(error)\n\(advice)", exitCode: error.exitCode)
        }
        try finish()
        return 0
    }

    /// Names the host's proxy if the command uses its default endpoint, and only the proxy listens.
    public func proxyAdvice() -> String? {
        guard let client, options.text("endpoints").isEmpty, options.text("discovery-srv").isEmpty else { return nil }
        return HostProxy.advice(insteadOf: client.endpoints[0], client.settings.security)
    }

    /// Ends the connections, and says whether everything was printed.
    public func finish() throws(CommandFailure) {
        output.flush()
        client?.close()
        try deliver()
    }

    /// For commands that go on: they end when what they print is lost.
    public func deliver() throws(CommandFailure) {
        output.flush()
        if let failure = StandardStreams.outputFailure { throw failure }
    }

    // MARK: Words

    /// So many operands as a command takes; otherwise `wanted` says what is missing.
    public func operands(_ count: ClosedRange<Int>, _ wanted: String) throws(CommandFailure) -> [String] {
        guard count.contains(words.others.count) else { throw .usage(wanted) }
        return words.others
    }

    public func isOn(_ name: String) -> Bool { words.isOn(name) }

    public func number(_ name: String, default usual: Int64 = 0) throws(CommandFailure) -> Int64 {
        words.values[name] == nil ? usual : try words.number(name)
    }

    // MARK: Asking

    /// Made when it is needed first: a command with wrong words asks nobody for a password.
    public func cluster() throws(CommandFailure) -> ClusterClient {
        if let client { return client }
        var settings = try options.settings()
        if givesWay { settings.streamWindow = 512 << 10 }
        settings.listsRealMembers = listsRealMembers
        for variable in options.variablesOverContext {
            warn("\(variable) is set and overrides --context \(words.values["context"] ?? "")")
        }
        for problem in EndpointList(options.text("endpoints"), isSecure: false).problems { warn(problem + "; skipped") }
        let made = ClusterClient(settings)
        client = made
        return made
    }

    public var couldNotLogIn: Bool { client?.couldNotLogIn ?? false }

    public func ask<Request: ClientRequest>(
        _ request: Request, at endpoint: EndpointAddress? = nil, timeout: Duration? = nil
    ) throws(CommandFailure) -> Request.Response {
        let client = try cluster()
        do throws(ClientFailure) { return try client.ask(request, at: endpoint, timeout: timeout) } catch {
            throw CommandFailure(error)
        }
    }

    /// Prints the answers to a request that has many, as they come from the first member that gives one.
    /// - Returns: why they broke off; nil if they ended well.
    public func follow(
        _ request: some Message, _ procedure: Procedure, timeout: Duration? = nil,
        _ show: ([UInt8]) throws(CommandFailure) -> Void
    ) throws(CommandFailure) -> ClientFailure? {
        let client = try cluster()
        var answers: (stream: MessageStream, batch: MessageStream.Batch)
        do throws(ClientFailure) { answers = try client.firstAnswers(to: request, procedure, timeout: timeout) } catch {
            throw CommandFailure(error)
        }
        while true {
            for message in answers.batch.messages { try show(message) }
            try deliver()
            if let end = answers.batch.end { return answers.stream.failure(end) }
            answers.batch = answers.stream.next()
        }
    }

    public func pause(_ time: Duration) {
        if let client { client.sleep(time) } else { sleep(UInt32(clamping: time.components.seconds)) }
    }

    /// Whose columns and messages are printed: `ETCDCTL_COMPATIBILITY_VERSION`, or the release that the cluster runs.
    public func release() -> EtcdRelease {
        if let knownRelease { return knownRelease }
        let named = options.text("compatibility-version")
        let release =
            EtcdRelease(named) ?? (try? ask(StatusRequest())).flatMap { EtcdRelease($0.version) }
            ?? EtcdRelease(major: 3, minor: 6)
        knownRelease = release
        return release
    }

    public func note(release version: String) {
        knownRelease = knownRelease ?? (options.text("compatibility-version").isEmpty ? EtcdRelease(version) : nil)
    }

    // MARK: Printing

    public func warn(_ text: String) {
        CommandReport.addWarning(text)
        _ = fail("Warning: \(text)\n", 0)
    }

    public var fields: FieldLines {
        FieldLines(output: output, isHex: isHex) { self.release() < EtcdRelease(major: 3, minor: 6) }
    }

    /// Prints an answer in the layout that was asked for. A layout without a closure is refused, as etcdctl refuses it.
    /// - Parameter json: where it is not simply the message.
    public func show<Answer: SchemaMessage>(
        _ answer: Answer, json: (() -> String)? = nil, fields show: ((FieldLines) -> Void)? = nil,
        table: (() -> TextTable)? = nil,
        simple: (TextOutput) -> Void
    ) throws(CommandFailure) {
        switch layout {
        case .simple: simple(output)
        case .json: output.line(json?() ?? GoJSON.text(answer))
        case .protobuf: output.raw(answer.encoded())
        case .fields:
            guard let show else { throw unsupported }
            show(fields)
        case .table:
            guard let table else { throw unsupported }
            draw(table())
        }
    }

    public var unsupported: CommandFailure { CommandFailure("\(layout.rawValue) not supported as output format", exitCode: 4) }

    /// Drawn as the cluster's release draws it.
    public func table(_ headers: [String], _ rows: [[String]]) -> TextTable {
        TextTable(headers: headers, rows: rows, style: release() < EtcdRelease(major: 3, minor: 7) ? .ascii : .boxed)
    }

    /// On a terminal without the columns that do not fit.
    public func draw(_ table: TextTable) {
        let (fitting, leftOut) = output.columns.map { table.fitting($0) } ?? (table, [])
        output.line(String(fitting.text.dropLast()))
        if !leftOut.isEmpty { output.line("Columns omitted to fit the terminal: \(leftOut.joined(separator: ", "))") }
    }

    /// Key and value on a line each.
    public func printPair(_ found: KeyValue, valueOnly: Bool = false) {
        if !valueOnly { output.keyLine(shown(found.key)) }
        output.line(shown(found.value))
    }

    private func shown(_ bytes: [UInt8]) -> [UInt8] {
        isHex ? Array(bytes.map { "\\x" + GoText.hexadecimal($0) }.joined().utf8) : bytes
    }
}

/// A release of etcd, by its first two numbers.
public struct EtcdRelease: Comparable, Sendable {
    let major: Int
    let minor: Int

    public init(major: Int, minor: Int) {
        self.major = major
        self.minor = minor
    }

    /// "3.5.30", "3.6"; nil if it is none.
    public init?(_ text: String) {
        let parts = text.split(separator: ".").prefix(2).compactMap { Int($0) }
        guard parts.count == 2 else { return nil }
        self.init(major: parts[0], minor: parts[1])
    }

    public static func < (left: EtcdRelease, right: EtcdRelease) -> Bool { (left.major, left.minor) < (right.major, right.minor) }
}

extension CommandFailure {
    /// With etcdctl's exit codes: 2 where the user is not let in.
    public init(_ failure: ClientFailure) {
        if case .loginRefused = failure { self.init(failure.description, exitCode: 2) } else { self.init(failure.description) }
    }
}

extension CommandWords {
    /// 0 if the flag is not given.
    public func number(_ name: String) throws(CommandFailure) -> Int64 {
        guard let text = values[name] else { return 0 }
        return try Numbers.decimal(text, "invalid argument \(GoText.quoted(text)) for \"--\(name)\" flag: ", exitCode: 1)
    }
}

/// Numbers among a command's words, refused in the words of Go's `strconv`.
public enum Numbers {
    public static func decimal(_ text: String, _ what: String, exitCode: Int32 = 128) throws(CommandFailure) -> Int64 {
        guard let number = Int64(text) else {
            throw CommandFailure(what + reason(text, "ParseInt", radix: 10), exitCode: exitCode)
        }
        return number
    }

    public static func hexadecimal(_ text: String, _ what: String) throws(CommandFailure) -> UInt64 {
        guard !text.hasPrefix("+"), let number = UInt64(text, radix: 16) else {
            throw .usage(
                "bad \(what) (\(reason(text, what.hasPrefix("member") ? "ParseUint" : "ParseInt"))), expecting ID in Hex")
        }
        return number
    }

    public static func reason(_ text: String, _ parser: String, radix: Int = 16) -> String {
        let isNumber = !text.isEmpty && text.allSatisfy { $0.hexDigitValue ?? radix < radix }
        return "strconv.\(parser): parsing \(GoText.quoted(text)): \(isNumber ? "value out of range" : "invalid syntax")"
    }
}
