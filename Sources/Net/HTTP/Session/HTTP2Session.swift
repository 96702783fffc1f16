import Bytes

/// One side of an HTTP/2 connection, as the frames that arrive see it.
///
/// The extension reads frames and holds the peer to the rules that are the same for both sides (RFC 9113, sections 4 to 6). What a frame means
/// beyond that is asked of the session. Only ``streamWasReset(_:_:)`` and ``peerGoesAway(last:)`` may close a stream that has a number, and
/// ``inputEnded(_:)`` the one that it is told of.
protocol HTTP2Session: AnyObject {
    associatedtype Stream: SessionStream

    var wire: HTTP2Wire { get }
    /// HEADERS with a number that no stream has had. Returns the stream that begins with it; nil if the session does not take it.
    func streamBegins(_ id: Int32) throws(ProtocolViolation) -> Unmanaged<SessionStream>?
    /// Where the fields of the stream's next block go; nil if nobody wants them.
    func fields(of stream: Stream) -> HeaderBlock?
    /// A block is complete. `stream.state.inputHasEnded` says whether it was the last.
    func blockReceived(_ summary: FieldSummary, on stream: Stream)
    func bodyReceived(_ bytes: UnsafeRawBufferPointer, on stream: Stream)
    /// After the last block or piece of the body.
    func inputEnded(_ stream: Unmanaged<SessionStream>)
    /// The peer has made a mistake that costs this stream only (section 5.4.2).
    func streamFailed(_ stream: Stream, _ code: UInt32)
    func streamWasReset(_ stream: Unmanaged<SessionStream>, _ code: UInt32)
    /// DATA or HEADERS with the number of a stream that has closed, or was left out.
    func closedStreamWasUsed(_ header: FrameHeader) throws(ProtocolViolation)
    func pinged(_ payload: UInt64, isAnswer: Bool)
    /// A frame that is cheap to send and serves no request.
    func controlFrameReceived()
    func peerGoesAway(last: Int32)
}

extension HTTP2Session {
    /// Takes what arrived, and tells the session of every frame that is complete with it.
    func read(_ bytes: UnsafeRawBufferPointer) throws(ProtocolViolation) {
        let wire = wire
        wire.isBusy = true
        defer { wire.isBusy = false }
        var at = min(wire.prefaceBytes, bytes.count)
        wire.prefaceBytes -= at
        if !wire.partialFrame.isEmpty { at = try completeFrame(with: bytes) }
        while wire.termination == nil, !wire.closesLater, at < bytes.count {
            guard let header = try header(bytes, at: at), FrameHeader.size + header.length <= bytes.count - at else {
                wire.partialFrame = Array(bytes[at...])
                break
            }
            at += FrameHeader.size + header.length
            try read(header, UnsafeRawBufferPointer(rebasing: bytes[(at - header.length)..<at]))
        }
        guard wire.frames.waitingBytes <= HTTP2Wire.mostWaitingBytes else {
            throw ProtocolViolation(HTTP2ErrorCode.enhanceYourCalm, "too many unread responses")
        }
    }

    @inline(__always)
    private func header(_ bytes: UnsafeRawBufferPointer, at: Int) throws(ProtocolViolation) -> FrameHeader? {
        guard let header = FrameHeader(bytes, at: at) else { return nil }
        guard header.length <= FrameHeader.longestPayload else { throw .wrongLength }
        return header
    }

    /// Returns how many of `bytes` belong to the frame that has begun.
    private func completeFrame(with bytes: UnsafeRawBufferPointer) throws(ProtocolViolation) -> Int {
        var frame = exchange(&wire.partialFrame, with: [])
        let before = frame.count
        frame += bytes.prefix(max(0, FrameHeader.size - before))
        let header = try frame.withBytes { (frame) throws(ProtocolViolation) in try self.header(frame, at: 0) }
        let size = FrameHeader.size + (header?.length ?? 0)
        frame += bytes[(frame.count - before)...].prefix(size - frame.count)
        if let header, frame.count == size {
            try frame.withBytes { (frame) throws(ProtocolViolation) in
                try read(header, UnsafeRawBufferPointer(rebasing: frame[FrameHeader.size...]))
            }
        } else {
            wire.partialFrame = frame
        }
        return frame.count - before
    }

    private func read(_ header: FrameHeader, _ payload: UnsafeRawBufferPointer) throws(ProtocolViolation) {
        guard wire.sawSettings || (header.kind == .settings && !header.has(FrameFlag.acknowledgement)) else {
            throw ProtocolViolation("the first frame is not SETTINGS")
        }
        guard wire.block?.id == (header.kind == .continuation ? header.stream : nil) else {
            throw ProtocolViolation("interrupted header block or unexpected CONTINUATION")
        }
        switch header.kind {
        case .data: try readData(header, payload)
        case .headers: try readHeaders(header, payload)
        case .continuation: try readBlock(header, payload)
        case .window: try readWindowUpdate(header, payload)
        case .reset:
            guard payload.count == 4 else { throw .wrongLength }
            if let stream = try stream(header.stream) { streamWasReset(stream, payload.bigEndian(at: 0)) }
        case .priority:
            guard header.stream != 0 else { throw .wrongStream }
            // Streams take turns whatever it says (section 5.3.2).
            guard payload.count == 5 else { throw .wrongLength }
        case .push: throw ProtocolViolation("unexpected PUSH_PROMISE")
        case .settings, .ping, .goAway: try readOfConnection(header, payload)
        case nil: break
        }
    }

    /// nil for one that has closed: the peer may not have known that yet.
    @inline(__always)
    private func stream(_ id: Int32) throws(ProtocolViolation) -> Unmanaged<SessionStream>? {
        // Only clients begin streams, and their numbers are odd.
        guard id & 1 == 1, id <= wire.highestStream else { throw .wrongStream }
        return wire.numbers[id]
    }

    /// False if the stream takes nothing any more.
    @inline(__always)
    private func takesInput(_ stream: Stream) -> Bool {
        if stream.state.inputHasEnded, !stream.isReset { streamFailed(stream, HTTP2ErrorCode.streamClosed) }
        return !stream.isReset
    }

    // MARK: DATA

    private func readData(_ header: FrameHeader, _ payload: UnsafeRawBufferPointer) throws(ProtocolViolation) {
        guard let bytes = header.content(of: payload) else { throw .wrongPadding }
        let (stream, ends) = (try stream(header.stream), header.has(FrameFlag.endStream))
        wire.creditConnection(payload.count)
        if bytes.isEmpty, !ends { controlFrameReceived() }
        guard let stream else { return try closedStreamWasUsed(header) }
        let hasEnded = stream.lend(as: Stream.self) { stream in
            guard takesInput(stream), charge(payload.count, bytes.count, to: stream, ends: ends) else { return false }
            if payload.count > bytes.count { _ = wire.credit(payload.count - bytes.count, to: stream) }
            bodyReceived(bytes, on: stream)
            stream.state.inputHasEnded = ends
            return ends && !stream.isReset
        }
        if hasEnded { inputEnded(stream) }
    }

    /// False if the stream has failed by it.
    @inline(__always)
    private func charge(_ frameBytes: Int, _ bodyBytes: Int, to stream: Stream, ends: Bool) -> Bool {
        stream.state.chargedBytes += frameBytes
        stream.state.announcedBytes? -= bodyBytes
        // The peer may have sent before it heard of a smaller window.
        if stream.state.chargedBytes > max(wire.streamWindow - stream.state.closedWindow, HTTP2Wire.usualWindow) {
            streamFailed(stream, HTTP2ErrorCode.flowControlError)
        } else if let left = stream.state.announcedBytes, left < 0 || (ends && left > 0) {
            streamFailed(stream, HTTP2ErrorCode.protocolError)
        }
        return !stream.isReset
    }

    // MARK: HEADERS and CONTINUATION

    private func readHeaders(_ header: FrameHeader, _ payload: UnsafeRawBufferPointer) throws(ProtocolViolation) {
        guard let piece = header.content(of: payload) else { throw .wrongPadding }
        let id = header.stream
        let isNew = id & 1 == 1 && id > wire.highestStream
        var stream = isNew ? try streamBegins(id) : try stream(id)
        if !isNew, stream == nil { try closedStreamWasUsed(header) }
        if stream?.lend(as: Stream.self, { takesInput($0) }) == false { stream = nil }
        wire.block = HTTP2Wire.OpenBlock(id: id, endsStream: header.has(FrameFlag.endStream), stream: stream)
        wire.decoder.beginBlock()
        try readBlock(header, piece)
    }

    /// A block that nobody wants is read all the same: it changes the table of fields.
    private func readBlock(_ header: FrameHeader, _ piece: UnsafeRawBufferPointer) throws(ProtocolViolation) {
        guard var block = wire.block else { return }
        block.frames += 1
        guard block.frames <= HTTP2Wire.mostFramesOfBlock else {
            throw ProtocolViolation(HTTP2ErrorCode.enhanceYourCalm, "a header block has too many frames")
        }
        let isLast = header.has(FrameFlag.endHeaders)
        wire.block = isLast ? nil : block
        try wire.decoder.decode(piece, isLast: isLast, into: block.stream?.lend(as: Stream.self) { fields(of: $0) })
        guard let stream = block.stream else { return }
        let hasEnded = stream.lend(as: Stream.self) { stream in
            let summary = wire.decoder.summary
            if summary.isMalformed, !stream.isReset { streamFailed(stream, HTTP2ErrorCode.protocolError) }
            guard isLast, !stream.isReset else { return false }
            stream.state.inputHasEnded = block.endsStream
            blockReceived(summary, on: stream)
            return block.endsStream && !stream.isReset
        }
        if hasEnded { inputEnded(stream) }
    }

    // MARK: Windows and settings

    private func readWindowUpdate(_ header: FrameHeader, _ payload: UnsafeRawBufferPointer) throws(ProtocolViolation) {
        guard payload.count == 4 else { throw .wrongLength }
        let count = Int(payload.bigEndian(at: 0) & Int32.max)
        guard header.stream != 0 else {
            guard count > 0 else { throw ProtocolViolation("zero window increment") }
            wire.peerConnectionWindow += count
            guard wire.peerConnectionWindow <= Int32.max else { throw .windowTooLarge }
            return
        }
        try stream(header.stream)?.lend(as: Stream.self) { stream in
            guard !stream.isReset else { return }
            guard count > 0 else { return streamFailed(stream, HTTP2ErrorCode.protocolError) }
            stream.state.windowChange += count
            guard wire.peerStreamWindow + stream.state.windowChange <= Int32.max else {
                return streamFailed(stream, HTTP2ErrorCode.flowControlError)
            }
            if stream.queuedBytes > 0 { wire.giveTurn(to: stream) }
        }
    }

    private func readOfConnection(_ header: FrameHeader, _ payload: UnsafeRawBufferPointer) throws(ProtocolViolation) {
        guard header.stream == 0 else { throw .wrongStream }
        let isAnswer = header.has(FrameFlag.acknowledgement)
        switch header.kind {
        case .ping where payload.count == 8: pinged(payload.bigEndian(at: 0), isAnswer: isAnswer)
        case .goAway where payload.count >= 8: peerGoesAway(last: payload.bigEndian(at: 0) & Int32.max)
        case .settings where isAnswer && payload.isEmpty: wire.unacknowledgedSettings = max(0, wire.unacknowledgedSettings - 1)
        case .settings where !isAnswer && payload.count % 6 == 0: try readSettings(payload)
        default: throw .wrongLength
        }
    }

    private func readSettings(_ payload: UnsafeRawBufferPointer) throws(ProtocolViolation) {
        if !exchange(&wire.sawSettings, with: true) { wire.peerStreamLimit = .max }
        let formerWindow = wire.peerStreamWindow
        for at in stride(from: 0, to: payload.count, by: 6) {
            let value = Int(payload.bigEndian(at: at + 2) as UInt32)
            switch Setting(rawValue: payload.bigEndian(at: at)) {
            case .headerTableSize: wire.encoder.peerAllows(tableSize: value)
            case .concurrentStreams: wire.peerStreamLimit = value
            case .initialWindow:
                guard value <= Int32.max else { throw .windowTooLarge }
                wire.peerStreamWindow = value
            case .enablePush: guard value <= 1 else { throw .wrongSetting }
            case .frameSize: guard FrameHeader.longestPayload..<(1 << 24) ~= value else { throw .wrongSetting }
            case .headerListSize, nil: break
            }
        }
        if wire.peerStreamWindow > formerWindow { try windowsGrew() }
        wire.frames.put(.settings, flags: FrameFlag.acknowledgement, UnsafeRawBufferPointer(start: nil, count: 0))
        controlFrameReceived()
    }

    private func windowsGrew() throws(ProtocolViolation) {
        var widest = 0
        wire.numbers.forEach { stream in
            stream.lend(as: Stream.self) { stream in
                widest = max(widest, wire.peerStreamWindow + stream.state.windowChange)
                if stream.queuedBytes > 0 { wire.giveTurn(to: stream) }
            }
        }
        guard widest <= Int32.max else { throw .windowTooLarge }
    }
}

extension ProtocolViolation {
    static var wrongStream: Self { Self("a frame has an invalid stream ID") }
    fileprivate static var wrongLength: Self { Self(HTTP2ErrorCode.frameSizeError, "invalid frame length") }
    fileprivate static var wrongPadding: Self { Self("a frame is shorter than its padding") }
    fileprivate static var wrongSetting: Self { Self("a setting is out of range") }
    fileprivate static var windowTooLarge: Self { Self(HTTP2ErrorCode.flowControlError, "flow-control window overflow") }
}
