import Bytes
import EtcdAPI

/// A JSON watch or keep-alive stream over a WebSocket (RFC 6455), from the end of the handshake on: each text message is one message of a ``JSONRelay``.
///
/// Without a namespace, a direction whose frames cannot be read passes unread from there on, and the watch then ends with its member.
public struct WebSocketRelay {
    /// Bytes for both connections.
    public struct Output: Equatable, Sendable {
        public var toMember: [UInt8] = []
        public var toClient: [UInt8] = []
        /// See ``JSONRelay/Output``.
        public var header: ResponseHeader?
        public var failure: JSONRelay.Failure?
        /// A whole message of the member has arrived.
        public var memberAnswered = false
    }

    private var relay: JSONRelay
    private var client: FrameReader
    private var member: FrameReader
    private let longestResponse: Int
    /// The fragments so far of the member's message.
    private var response: [UInt8] = []
    /// The client's last mask, used again for the frames to the member.
    private var mask: [UInt8] = [0, 0, 0, 0]

    public init(_ relay: JSONRelay, longestResponse: Int) {
        self.relay = relay
        self.longestResponse = longestResponse
        client = FrameReader(isMasked: true)
        member = FrameReader(isMasked: false)
    }

    public var canMove: Bool { relay.canMove }
    public var unansweredRenewals: Int { relay.unansweredRenewals }
    public var keptBytes: Int { relay.keptBytes + client.pending.count + member.pending.count + response.count }

    public mutating func fromClient(_ bytes: UnsafeRawBufferPointer, floor: ResponseHeader? = nil) throws(JSONRelay.Refusal)
        -> Output
    {
        var output = Output()
        for frame in client.take(bytes, limit: JSONRelay.maximumRequestBytes) {
            mask = frame.mask ?? mask
            guard frame.isData else {
                if frame.opcode == WebSocketFrame.close { relay.stopFollowing() }
                output.toMember += frame.encoded
                continue
            }
            add(
                try frame.payload.withBytes { (bytes) throws(JSONRelay.Refusal) in
                    try relay.fromClient(bytes, isLast: false, floor: floor)
                },
                to: &output)
        }
        if client.hasFailed { output.toMember += try giveUp(client.takePending()) }
        return output
    }

    public mutating func fromMember(_ bytes: UnsafeRawBufferPointer, mayRetryToken: () -> Bool = { false }) throws(JSONRelay
        .Refusal) -> Output
    {
        var output = Output()
        for frame in member.take(bytes, limit: longestResponse - response.count) where output.failure == nil {
            guard frame.isData else {
                if frame.opcode == WebSocketFrame.close { relay.stopFollowing() }
                output.toClient += frame.encoded
                continue
            }
            response += frame.payload
            output.memberAnswered = output.memberAnswered || frame.isFinal
            if frame.isFinal {
                add(try relay.fromMember(exchange(&response, with: []), mayRetryToken: mayRetryToken), to: &output)
            }
        }
        guard member.hasFailed, output.failure == nil else { return output }
        let rest = try giveUp(member.takePending())
        if !response.isEmpty { output.toClient += WebSocketFrame(isFinal: false, payload: exchange(&response, with: [])).encoded }
        output.toClient += rest
        return output
    }

    /// A new member has accepted the handshake.
    public mutating func moveOn() throws(JSONRelay.Refusal) -> Output {
        (member, response) = (FrameReader(isMasked: false), [])
        var output = Output()
        add(try relay.moveOn(), to: &output)
        return output
    }

    public mutating func intervalPassed() throws(JSONRelay.Refusal) -> Output {
        var output = Output()
        add(try relay.intervalPassed(), to: &output)
        return output
    }

    /// The last bytes for a client whose watch cannot go on: the reason, and a close frame with the code 1011.
    /// - Parameter isMembersError: the code is then 1000, as at a member.
    public static func farewell(_ reason: [UInt8], isMembersError: Bool) -> [UInt8] {
        WebSocketFrame(payload: reason).encoded
            + WebSocketFrame(opcode: WebSocketFrame.close, payload: [3, isMembersError ? 0xe8 : 0xf3]).encoded
    }

    private func add(_ messages: JSONRelay.Output, to output: inout Output) {
        for text in messages.toMember { output.toMember += WebSocketFrame(mask: mask, payload: text).encoded }
        for text in messages.toClient { output.toClient += WebSocketFrame(payload: text).encoded }
        (output.header, output.failure) = (messages.header ?? output.header, messages.failure)
    }

    private mutating func giveUp(_ unread: [UInt8]) throws(JSONRelay.Refusal) -> [UInt8] {
        guard !relay.isStrict else {
            throw JSONRelay.Refusal(.resourceExhausted, "quorate proxy: invalid or too large WebSocket message")
        }
        relay.stopFollowing()
        return unread
    }
}
