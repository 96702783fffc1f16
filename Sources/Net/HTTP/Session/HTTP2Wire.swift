import Bytes

/// What a server and a client do alike on one HTTP/2 connection (RFC 9113): frames, windows, and the turns of streams.
///
/// ``HTTP2ServerSession`` and ``HTTP2ClientSession`` own one each, and say what the frames mean. This file has the way out, and
/// ``HTTP2Session`` the way in. Confined to one event loop; it knows no sockets and no clock.
///
/// Checks for exclusive access took a tenth of a proxy's time. They are left out for parts whose methods call nothing that can reach the
/// wire: no second access can begin during one.
final class HTTP2Wire {
    /// A header block that has begun and not ended.
    struct OpenBlock {
        let id: Int32
        let endsStream: Bool
        /// nil if nobody wants the fields.
        var stream: Unmanaged<SessionStream>?
        var frames = 0
    }

    /// Frames that one header block may have, which bounds its length to 16 MiB. Past it the connection ends.
    static let mostFramesOfBlock = 1_024
    /// Frames that the peer has asked for and does not read. Past it the connection ends.
    static let mostWaitingBytes = HTTP2Limits.longestHeaderBlockSent + (256 << 10)
    /// What every window is before a setting says otherwise.
    static var usualWindow: Int { 65_535 }

    // MARK: The way in

    /// What is still to come of a client's first bytes. ``ProtocolDetector`` has compared them.
    var prefaceBytes = 0
    /// The beginning of a frame whose end has not come.
    var partialFrame: [UInt8] = []
    var block: OpenBlock?
    @exclusivity(unchecked) var decoder: HeaderDecoder
    @exclusivity(unchecked) var numbers = StreamNumbers()
    /// The highest number that a stream has had.
    var highestStream: Int32 = 0
    var sawSettings = false
    /// What the peer may send on one stream before it is taken.
    let streamWindow: Int
    /// The part of it that streams get only with ``openWindow(of:)``.
    let closedWindow: Int
    /// By how much ``narrowWindows(by:)`` has lowered the windows of all streams.
    private(set) var narrowing: Int = 0
    /// SETTINGS frames that the peer has not acknowledged yet.
    var unacknowledgedSettings: Int = 1
    @exclusivity(unchecked) private(set) var recentResets = RecentResets()
    private let connectionWindow: Int
    /// Received since the connection's window was last given back.
    private var uncreditedBytes = 0

    // MARK: The way out

    @exclusivity(unchecked) var frames = FrameBuffer()
    @exclusivity(unchecked) var encoder = HeaderEncoder()
    @exclusivity(unchecked) private var encodedBlock = ByteWriter(capacity: 0)
    /// What the peer takes at first on each stream, and now on the whole connection.
    var peerStreamWindow = usualWindow
    var peerConnectionWindow = usualWindow
    /// How many streams the peer allows. Its first SETTINGS replace what a client has assumed.
    var peerStreamLimit = Int.max
    @exclusivity(unchecked) private var ready = StreamQueue(.ready)
    /// Streams that only wait for the connection's window.
    @exclusivity(unchecked) private var starved = StreamQueue(.starved)
    private var outputIsNoted = false

    // MARK: The end

    /// Why this side has sent its last GOAWAY. Nothing that arrives counts any more, and no stream gets a turn.
    private(set) var termination: ProtocolViolation?
    private(set) var isClosed = false
    /// The session reads or writes frames, and may be telling of a stream.
    var isBusy = false
    /// ``close()`` was called meanwhile, and has to be called again afterwards.
    private(set) var closesLater = false

    /// - Parameters:
    ///   - streamWindow: Bytes that the peer may send on one stream before they are taken.
    ///   - connectionWindow: The same on all streams together.
    init(
        isServer: Bool, streamWindow: Int32, widensLater: Bool, connectionWindow: Int32, headerListBytes: Int,
        more: (Setting, UInt32)
    ) {
        self.streamWindow = Int(streamWindow)
        closedWindow = widensLater ? max(0, self.streamWindow - Self.usualWindow) : 0
        self.connectionWindow = max(Int(connectionWindow), Self.usualWindow)
        decoder = HeaderDecoder(limit: headerListBytes)
        let preface = UnsafeRawBufferPointer(DetectedProtocol.preface)
        if isServer { prefaceBytes = preface.count } else { frames.put(preface) }
        var settings = ByteWriter()
        for (setting, value) in [
            more, (.initialWindow, UInt32(self.streamWindow - closedWindow)),
            (.headerListSize, UInt32(clamping: headerListBytes)),
        ] {
            settings.appendBigEndian(setting.rawValue)
            settings.appendBigEndian(value)
        }
        settings.withBytes { frames.put(.settings, $0) }
        if connectionWindow > Self.usualWindow { frames.put(.window, number: connectionWindow - Int32(Self.usualWindow)) }
    }

    /// The stream has closed.
    func forget(_ stream: SessionStream) {
        leaveQueue(stream)
        numbers.remove(stream.state.id)
        if block?.id == stream.state.id { block?.stream = nil }
    }

    /// The stream whose header block has begun and not ended; the stream itself may have ended by a reset, and the peer go on all the same.
    var openHeadStream: Int32? {
        block?.id ?? partialFrame.withUnsafeBytes { FrameHeader($0) }.flatMap { $0.kind == .headers ? $0.stream : nil }
    }

    /// Memory that belongs to no stream's request or response.
    var bufferedBytes: Int { partialFrame.count + decoder.bufferedBytes + frames.waitingBytes }

    // MARK: The peer's windows

    /// At once: the connection's window limits only what is under way. What is kept is limited by the streams' windows, so that one slow
    /// reader does not stop the others.
    func creditConnection(_ count: Int) {
        uncreditedBytes += count
        if uncreditedBytes >= connectionWindow / 4 { frames.put(.window, number: Int32(exchange(&uncreditedBytes, with: 0))) }
    }

    /// Gives `count` received bytes back to the peer's window for `stream`, a quarter of the window at a time. True if there is something to
    /// send for it.
    func credit(_ count: Int, to stream: SessionStream) -> Bool {
        // A peer that has sent everything needs no window.
        guard !stream.state.inputHasEnded, termination == nil else { return false }
        let credited = min(stream.state.creditedBytes + count, stream.state.chargedBytes)
        stream.state.creditedBytes = credited
        guard credited > 0, credited >= (streamWindow - stream.state.closedWindow - narrowing) / 4 else { return false }
        frames.put(.window, stream: stream.state.id, number: Int32(credited))
        stream.state.chargedBytes -= credited
        stream.state.creditedBytes = 0
        return true
    }

    func openWindow(of stream: SessionStream) {
        let count = exchange(&stream.state.closedWindow, with: 0)
        if count > 0 { frames.put(.window, stream: stream.state.id, number: Int32(count)) }
    }

    /// Changes the initial window, and with it those of the open streams (RFC 9113, section 6.9.2). 0 restores them.
    func narrowWindows(by count: Int) {
        narrowing = count
        var settings = ByteWriter()
        settings.appendBigEndian(Setting.initialWindow.rawValue)
        settings.appendBigEndian(UInt32(clamping: streamWindow - closedWindow - count))
        settings.withBytes(sendSettings)
    }

    // MARK: Turns

    /// The stream may have something to send. Only a reset does not wait for the connection's window.
    func giveTurn(to stream: SessionStream) {
        if stream.state.queue == .starved, stream.isReset { starved.remove(stream) }
        if stream.state.queue == .none { ready.append(stream) }
    }

    private func leaveQueue(_ stream: SessionStream) {
        switch stream.state.queue {
        case .none: break
        case .ready: ready.remove(stream)
        case .starved: starved.remove(stream)
        }
    }

    /// Whatever output is left waits for the windows of its streams, not for the socket or the connection's window.
    var waitsOnlyForStreams: Bool { ready.isEmpty && starved.isEmpty }

    /// nil if no stream can send, or there is no room for a frame.
    func nextTurn() -> Unmanaged<SessionStream>? {
        guard frames.hasRoom, termination == nil, !closesLater else { return nil }
        return (peerConnectionWindow > 0 ? starved.takeFirst() : nil) ?? ready.takeFirst()
    }

    /// True if the connection has to be told that there is something to send: once until frames are produced.
    func noteOutput() -> Bool { !exchange(&outputIsNoted, with: true) }

    /// Lends `target` to the frames that `turns` writes; returns how many bytes these are.
    func produce(into target: UnsafeMutableRawBufferPointer, _ turns: () -> Void) -> Int {
        guard !isClosed else { return 0 }
        isBusy = true
        frames.borrow(target)
        turns()
        (isBusy, outputIsNoted) = (false, false)
        return target.count - frames.giveBack()
    }

    // MARK: Frames of streams

    /// False, and nothing is sent, if the fields are more than ``HTTP2Limits/longestHeaderBlockSent``.
    func send(_ fields: some FieldList, on id: Int32, endsStream: Bool) -> Bool {
        guard fields.listSize <= HTTP2Limits.longestHeaderBlockSent else { return false }
        encoder.encode(fields, into: &encodedBlock)
        encodedBlock.withBytes { block in
            var (kind, flags, rest) = (FrameKind.headers, endsStream ? FrameFlag.endStream : 0, block)
            while rest.count > FrameHeader.longestPayload {
                frames.put(kind, flags: flags, stream: id, UnsafeRawBufferPointer(rebasing: rest[..<FrameHeader.longestPayload]))
                (kind, flags, rest) = (.continuation, 0, UnsafeRawBufferPointer(rebasing: rest[FrameHeader.longestPayload...]))
            }
            frames.put(kind, flags: flags | FrameFlag.endHeaders, stream: id, rest)
        }
        encodedBlock.removeAll(keepingAtMost: 256)
        return true
    }

    /// How a body goes on behind what was written.
    enum BodyEnd { case open, withStream, beforeTrailers }

    /// Sends what the windows allow, and no more than one long frame holds: then other streams have their turn.
    /// - Parameter separatesMessages: The body is gRPC's, and no frame is to hold bytes of two messages.
    /// - Returns: True if the body has ended and all of it is sent.
    func sendBody(of stream: SessionStream, _ end: BodyEnd, separatesMessages: Bool = false) -> Bool {
        let (output, id) = (stream.output, stream.state.id)
        if output.count == 0, end == .withStream {
            frames.put(.data, flags: FrameFlag.endStream, stream: id, UnsafeRawBufferPointer(start: nil, count: 0))
        }
        var sent = 0
        while output.count > 0 {
            let piece = separatesMessages ? output.restOfMessage(isEnded: end != .open) : .max
            let wanted = min(output.count, piece, peerStreamWindow + stream.state.windowChange, FrameHeader.longestPayload)
            guard wanted > 0 else { return false }
            guard peerConnectionWindow > 0 else {
                starved.append(stream)
                return false
            }
            let count = min(wanted, peerConnectionWindow)
            guard sent + count <= FrameHeader.longestPayload else {
                ready.append(stream)
                return false
            }
            let flags = end == .withStream && count == output.count ? FrameFlag.endStream : 0
            output.removeFirst(count) { frames.put(.data, flags: flags, stream: id, $0) }
            peerConnectionWindow -= count
            stream.state.windowChange -= count
            sent += FrameHeader.size + count
        }
        return end != .open
    }

    func sendReset(_ id: Int32, _ code: UInt32) {
        recentResets.add(id)
        frames.put(.reset, stream: id, number: code)
    }

    // MARK: Frames of the connection

    func ping(_ payload: UInt64, isAnswer: Bool = false) {
        if termination == nil { frames.put(.ping, flags: isAnswer ? FrameFlag.acknowledgement : 0, number: payload) }
    }

    /// Sends empty SETTINGS, which the peer has to acknowledge. etcd would count pings as abuse on a connection without streams.
    func checkPeer() { if unacknowledgedSettings == 0 { sendSettings(UnsafeRawBufferPointer(start: nil, count: 0)) } }

    private func sendSettings(_ payload: UnsafeRawBufferPointer) {
        guard termination == nil else { return }
        unacknowledgedSettings += 1
        frames.put(.settings, payload)
    }

    /// Streams after `last` are ignored.
    func goAway(last: Int32, _ code: UInt32 = HTTP2ErrorCode.noError, debugText: StaticString = "") {
        guard termination == nil else { return }
        var payload = ByteWriter()
        payload.appendBigEndian(last)
        payload.appendBigEndian(code)
        payload.append(debugText)
        payload.withBytes { frames.put(.goAway, $0) }
    }

    /// The last GOAWAY.
    func terminate(last: Int32, _ violation: ProtocolViolation) {
        goAway(last: last, violation.code, debugText: violation.text)
        termination = termination ?? violation
    }

    /// Frames have been made and not been sent.
    var holdsFrames: Bool { frames.waitingBytes > 0 }

    /// False if that was done before, or if the session is busy: see ``closesLater``.
    func close() -> Bool {
        guard !isClosed else { return false }
        closesLater = isBusy
        isClosed = !isBusy
        return isClosed
    }
}
