import Bytes
import EtcdAPI
import EtcdJSON

/// Follows the messages of one call to the JSON gateway: to apply a namespace, and to resume a watch or keep-alive stream on another member.
///
/// Messages are converted to protobuf for ``KeyNamespace`` and ``WatchRelay``. One that these leave as it is passes in its original text.
/// Unless the relay ``isStrict``, so does whatever cannot be read, and the watch then ends with its member.
public struct JSONRelay {
    /// The call has to end with this status.
    public struct Refusal: Error, Equatable, Sendable {
        public let code: GRPCCode
        public let message: String

        public init(_ code: GRPCCode, _ message: String) {
            self.code = code
            self.message = message
        }

        /// In the form of the gateway's errors.
        public var body: [UInt8] {
            let fields = [
                ("error", JSON.string(message)), ("code", .integer(UInt64(code.rawValue))), ("message", .string(message)),
            ]
            return JSON.object(fields.map { JSON.Field($0, $1) }).bytes() + [UInt8(ascii: "\n")]
        }
    }

    /// JSON messages, without line ends.
    public struct Output: Equatable, Sendable {
        public var toMember: [[UInt8]] = []
        public var toClient: [[UInt8]] = []
        /// Of the last message for the client.
        public var header: ResponseHeader?
        public var failure: Failure?
    }

    /// The member does not go on with the stream.
    public enum Failure: Equatable, Sendable {
        /// The client gets the line unless the call recovers.
        case error(Call.MemberError, line: [UInt8])
        /// Another member may know the token.
        case tokenRefused
    }

    /// Of a request message that is not complete. Members accept none longer by default.
    public static let maximumRequestBytes = 4 << 20
    /// Of a request's lists. An empty element takes three bytes of text, and dozens while it is rewritten.
    private static let maximumRequestElements: Int = 100_000

    private let route: GatewayRoute
    private let namespace: KeyNamespace?
    /// nil for other calls, and once the watch cannot be followed.
    private var watch: WatchRelay?
    /// Likewise.
    private var keepAlive: KeepAliveRelay?
    private var isRequestComplete: Bool = false
    private var input: [UInt8] = []
    private var boundary = JSONBoundary()
    private var hasMessage = false
    /// The client's further input is passed on unread, or dropped while responses are read.
    private var ignoresInput = false

    /// nil for a call that needs no relay.
    public init?(_ route: GatewayRoute, namespace: KeyNamespace?) {
        self.route = route
        self.namespace = KeyNamespace.treatment(of: route.procedure) == .rewritten ? namespace : nil
        watch = route.procedure == .watch ? WatchRelay() : nil
        keepAlive = route.procedure == .leaseKeepAlive ? KeepAliveRelay() : nil
        if !isFollowing, self.namespace == nil { return nil }
    }

    /// No response may pass unread.
    public var isStrict: Bool { namespace != nil || watch?.isTranslated == true }
    /// It is a watch that has begun and can go on at another member. Its request stays open for the relay's own messages.
    public var needsRequestStream: Bool { hasMessage && watch?.canMove ?? false }
    public var canMove: Bool { keepAlive.map { !isRequestComplete || $0.unansweredCount > 0 } ?? needsRequestStream }
    public var unansweredRenewals: Int { keepAlive?.unansweredCount ?? 0 }
    public var keptBytes: Int { input.count + (watch?.keptBytes ?? 0) + (keepAlive?.keptBytes ?? 0) }
    private var isFollowing: Bool { watch != nil || keepAlive != nil }

    /// Something has passed that the relay has not seen.
    public mutating func stopFollowing() { (watch, keepAlive) = (nil, nil) }

    // MARK: From the client

    /// - Parameter floor: see ``Call/seenHeader``.
    public mutating func fromClient(_ bytes: UnsafeRawBufferPointer, isLast: Bool, floor: ResponseHeader? = nil) throws(Refusal)
        -> Output
    {
        isRequestComplete = isLast
        var output = Output()
        if ignoresInput { return isStrict || watch != nil || bytes.isEmpty ? output : Output(toMember: [Array(bytes)]) }
        input += bytes
        guard isLast || boundary.isWorthParsing(after: bytes) || input.count > Self.maximumRequestBytes else { return output }
        var start = 0
        while !ignoresInput, let (message, end) = try nextRequest(at: start, isLast: isLast, &output) {
            try request(message, text: input[start..<end], floor, &output)
            start = end
            if !route.takesManyMessages { ignoresInput = true }
        }
        input = ignoresInput ? [] : Array(input[start...].drop { $0 <= 0x20 })
        // The gateway takes no message for an empty one, whose key is outside the namespace.
        if isLast, !hasMessage, !route.takesManyMessages { try request([], text: Array("{}".utf8)[...], floor, &output) }
        return output
    }

    private mutating func nextRequest(at start: Int, isLast: Bool, _ output: inout Output) throws(Refusal) -> ([UInt8], Int)? {
        do throws(JSONError) {
            return try Self.read(input, at: start, route.request, elementLimit: Self.maximumRequestElements)
        } catch {
            let isIncomplete = !isLast && error.reason == JSONScanner.unexpectedEnd
            if isIncomplete, input.count - start <= Self.maximumRequestBytes { return nil }
            ignoresInput = true
            // Like the gateway, it lets the watchers of a client go on that sends something else, such as "ping".
            if hasMessage, !isIncomplete, route.procedure != .leaseKeepAlive { return nil }
            guard isStrict else {
                var held = WatchRelay.Output()
                watch?.stopFollowingRequests(&held)
                stopFollowing()
                output.toMember += try requests(held.toMember) + [Array(input[start...])]
                return nil
            }
            throw isIncomplete ? Refusal(.tooLarge) : Refusal(.invalidArgument, error.reason)
        }
    }

    private mutating func request(_ message: [UInt8], text: ArraySlice<UInt8>, _ floor: ResponseHeader?, _ output: inout Output)
        throws(Refusal)
    {
        hasMessage = true
        let rewritten = try rewrite(message) { (namespace, bytes, output) throws(KeyNamespace.Problem) in
            try namespace.rewrite(request: bytes, of: route.procedure, into: &output)
        }
        var messages = WatchRelay.Output()
        Self.withFramed(rewritten) { framed in
            if (try? keepAlive?.asked(framed)) == nil { keepAlive = nil }
            if watch?.fromClient(framed, floor: floor, &messages) == nil { messages.toMember.append(framed) }
        }
        // Under a namespace the member never sees the client's text, which it might read differently.
        // A gateway reports only a first message that it cannot read, so after the relay's own this one has to be in plain form.
        let all = Self.split(messages.toMember)
        for sent in all {
            output.toMember.append(
                sent == message && !isStrict && all.count == 1 ? Array(text) : try Self.text(sent, route.request))
        }
    }

    // MARK: From the member

    /// Takes one line of a stream, or the whole body of another response.
    public mutating func fromMember(_ line: [UInt8], mayRetryToken: () -> Bool = { false }) throws(Refusal) -> Output {
        guard isStrict || isFollowing else { return Output(toClient: [line]) }
        guard let start = route.isStream ? Self.startOfResult(in: line) : 0,
            let (message, _) = try? Self.read(line, at: start, route.response)
        else { return try passError(line) }
        var messages = WatchRelay.Output()
        var (header, isSameCluster): (ResponseHeader?, Bool) = (nil, true)
        do throws(WatchRelay.Problem) {
            try Self.withFramed(message) { (framed) throws(WatchRelay.Problem) in
                (header, isSameCluster) = (ResponseHeader(beginning: framed), keepAlive?.answered(framed) ?? true)
                if try watch?.fromMember(framed, mayRetryToken: mayRetryToken, &messages) == nil {
                    messages.toClient.append(framed)
                }
            }
        } catch {
            guard error == .tokenRefused else { throw Refusal(.unavailable, error.description) }
            return Output(failure: .tokenRefused)
        }
        guard isSameCluster else { throw Refusal(.unavailable, otherClusterText) }
        watch?.progress.repeatRequest(&messages.toMember)
        return Output(
            toMember: try requests(messages.toMember), toClient: try responses(messages.toClient, original: (message, line)),
            header: messages.toClient.count > 0 ? header : nil)
    }

    private mutating func passError(_ line: [UInt8]) throws(Refusal) -> Output {
        guard (try? JSON(parsing: line))?["error"] != nil else {
            if line.allSatisfy({ $0 <= 0x20 }) { return Output(toClient: [line]) }
            guard !isStrict else { throw Refusal(.internal, "quorate proxy: malformed response") }
            stopFollowing()
            return Output(toClient: [line])
        }
        if canMove, let error = Call.MemberError(json: line) { return Output(failure: .error(error, line: line)) }
        stopFollowing()
        return Output(toClient: [line])
    }

    private func responses(_ messages: borrowing ByteWriter, original: (message: [UInt8], line: [UInt8])?) throws(Refusal)
        -> [[UInt8]]
    {
        var lines: [[UInt8]] = []
        for message in Self.split(messages) {
            let rewritten = try rewrite(message) { (namespace, bytes, output) throws(KeyNamespace.Problem) in
                try namespace.rewrite(response: bytes, of: route.procedure, into: &output)
            }
            if let original, rewritten == original.message {
                lines.append(original.line)
            } else {
                let text = try Self.text(rewritten, route.response)
                lines.append(route.isStream ? Array("{\"result\":".utf8) + text + [UInt8(ascii: "}")] : text)
            }
        }
        return lines
    }

    // MARK: Between members

    /// The messages for a new member, and for the client about the change.
    public mutating func moveOn() throws(Refusal) -> Output {
        var messages = WatchRelay.Output()
        watch?.moveOn(&messages)
        keepAlive?.resume(toMember: &messages.toMember)
        return Output(toMember: try requests(messages.toMember), toClient: try responses(messages.toClient, original: nil))
    }

    /// See ``WatchRelay/intervalPassed(_:)``.
    public mutating func intervalPassed() throws(Refusal) -> Output {
        var messages = WatchRelay.Output()
        watch?.intervalPassed(&messages)
        return Output(toMember: try requests(messages.toMember))
    }

    private func requests(_ messages: borrowing ByteWriter) throws(Refusal) -> [[UInt8]] {
        try Self.split(messages).map { (message) throws(Refusal) in try Self.text(message, route.request) }
    }

    // MARK: Conversion

    private func rewrite(
        _ message: [UInt8], _ body: (KeyNamespace, UnsafeRawBufferPointer, inout ByteWriter) throws(KeyNamespace.Problem) -> Void
    ) throws(Refusal) -> [UInt8] {
        guard let namespace else { return message }
        var output = ByteWriter(capacity: message.count + 64)
        do { try message.withBytes { (bytes) throws(KeyNamespace.Problem) in try body(namespace, bytes, &output) } } catch {
            throw Refusal(error)
        }
        return output.array()
    }

    /// The message at `start` and where it ends; nil if only blanks are left.
    private static func read(_ text: [UInt8], at start: Int, _ shape: MessageShape, elementLimit: Int = .max) throws(JSONError)
        -> ([UInt8], Int)?
    {
        try text.withBytes { (bytes) throws(JSONError) in
            var reader = JSONReader(UnsafeRawBufferPointer(rebasing: bytes[start...]), .first, elementLimit: elementLimit)
            if reader.isAtEnd() { return nil }
            var message = ByteWriter(capacity: 256)
            try reader.message(shape, into: &message)
            return (message.array(), start + reader.position)
        }
    }

    private static func startOfResult(in line: [UInt8]) -> Int? {
        line.withUnsafeBytes { bytes in
            var scanner = JSONScanner(bytes)
            guard scanner.take(UInt8(ascii: "{")), (try? scanner.string()) == Array("result".utf8),
                scanner.take(UInt8(ascii: ":"))
            else {
                return nil
            }
            return scanner.position
        }
    }

    private static func text(_ message: [UInt8], _ shape: MessageShape) throws(Refusal) -> [UInt8] {
        var text = ByteWriter(capacity: 2 * message.count + 16)
        do { try message.withBytes { (bytes) throws(DecodeError) in try JSONFieldWriter.write(bytes, shape, into: &text) } } catch
        {
            throw Refusal(.malformed(error))
        }
        return text.array()
    }

    private static func withFramed<Failure: Error>(_ message: [UInt8], _ body: (UnsafeRawBufferPointer) throws(Failure) -> Void)
        throws(Failure)
    {
        var framed = ByteWriter(capacity: message.count + MessageSplitter.prefixSize)
        framed.framed { $0.append(message) }
        try framed.withBytes(body)
    }

    private static func split(_ framed: borrowing ByteWriter) -> [[UInt8]] {
        var splitter = MessageSplitter(limit: .max)
        var messages: [[UInt8]] = []
        // It fails only for compressed messages, which no relay writes.
        framed.withBytes { bytes in _ = try? splitter.take(bytes) { messages.append(Array($0.withoutPrefix)) } }
        return messages
    }
}

extension JSONRelay.Refusal {
    fileprivate init(_ problem: KeyNamespace.Problem) { self.init(problem.status.code, problem.status.message) }
}

extension Call {
    /// True if the call goes on at another member, or has ended its owner.
    public func recovers(from failure: JSONRelay.Failure, _ owner: some CallOwner) -> Bool {
        if case .error(let error, _) = failure { return recovers(from: error, owner) }
        retryElsewhere(.open, owner)
        return true
    }
}
