import CNGHTTP2

// What libnghttp2 calls while it reads and after it wrote.
extension HTTP2ServerSession {
    static let callbacks = NGHTTP2Callbacks { table in
        nghttp2_session_callbacks_set_on_begin_frame_callback(table) { _, _, session in
            session!.lend(HTTP2ServerSession.self) { $0.frameBegan() }
            return 0
        }
        nghttp2_session_callbacks_set_on_begin_headers_callback(table) { _, frame, session in
            session!.lend(HTTP2ServerSession.self) { $0.headersBegan(frame!) }
            return 0
        }
        nghttp2_session_callbacks_set_on_header_callback(table) { _, _, name, nameCount, value, valueCount, _, session in
            let (name, value) = (
                UnsafeRawBufferPointer(start: name, count: nameCount), UnsafeRawBufferPointer(start: value, count: valueCount)
            )
            session!.lend(HTTP2ServerSession.self) { $0.headerReceived(name, value) }
            return 0
        }
        nghttp2_session_callbacks_set_on_frame_recv_callback(table) { _, frame, session in
            session!.lend(HTTP2ServerSession.self) { $0.frameReceived(frame!) }
            return 0
        }
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(table) { _, _, id, bytes, count, session in
            session!.lend(HTTP2ServerSession.self) { $0.bodyReceived(id, UnsafeRawBufferPointer(start: bytes, count: count)) }
            return 0
        }
        nghttp2_session_callbacks_set_on_invalid_frame_recv_callback(table) { _, frame, _, session in
            session!.lend(HTTP2ServerSession.self) { $0.invalidFrameReceived(frame!.pointee.hd.stream_id) }
            return 0
        }
        nghttp2_session_callbacks_set_on_frame_send_callback(table) { _, frame, session in
            session!.lend(HTTP2ServerSession.self) { $0.frameSent(frame!) }
            return 0
        }
        nghttp2_session_callbacks_set_on_frame_not_send_callback(table) { _, frame, _, session in
            session!.lend(HTTP2ServerSession.self) { $0.frameNotSent(frame!) }
            return 0
        }
        nghttp2_session_callbacks_set_on_stream_close_callback(table) { _, id, code, session in
            session!.lend(HTTP2ServerSession.self) { $0.streamClosed(id, code) }
            return 0
        }
        nghttp2_session_callbacks_set_send_data_callback(table) { _, _, header, count, source, session in
            session!.lend(HTTP2ServerSession.self) { session in
                source!.pointee.ptr.lend(HTTP2Stream.self) { session.sendData($0, header!, count) }
            }
        }
    }

    // MARK: Reading

    /// Of any kind but CONTINUATION.
    private func frameBegan() { if case .ofResetStream = openHead { openHead = .none } }

    private func headersBegan(_ frame: UnsafePointer<nghttp2_frame>) {
        openHead = .none
        guard frame.pointee.headers.cat == NGHTTP2_HCAT_REQUEST, !isTerminating else { return }
        openStream(frame.pointee.hd.stream_id)
    }

    private func headerReceived(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
        // Trailers of a request have no stream here; they are read and forgotten.
        guard case .stream(let stream) = openHead else { return }
        stream._withUnsafeGuaranteedRef { $0.headerReceived(name, value, limit: limits.maximumHeaderListBytes) }
    }

    private func frameReceived(_ frame: UnsafePointer<nghttp2_frame>) {
        let header = frame.pointee.hd
        let ends = header.flags & UInt8(NGHTTP2_FLAG_END_STREAM.rawValue) != 0
        switch UInt32(header.type) {
        case NGHTTP2_DATA.rawValue:
            if ends { requestEnded(header.stream_id) } else if header.length == 0 { controlFrameReceived() }
        case NGHTTP2_HEADERS.rawValue:
            if case .stream(let stream) = openHead {
                openHead = .none
                stream._withUnsafeGuaranteedRef { headComplete($0, requestEnded: ends) }
            } else if ends {
                requestEnded(header.stream_id)
            }
        case NGHTTP2_RST_STREAM.rawValue: if isRapidReset(of: header.stream_id) { streamWasReset() }
        case NGHTTP2_PING.rawValue: pingReceived(frame)
        case NGHTTP2_SETTINGS.rawValue:
            sawSettings = true
            if header.flags & UInt8(NGHTTP2_FLAG_ACK.rawValue) == 0 { controlFrameReceived() }
        case NGHTTP2_PRIORITY.rawValue: controlFrameReceived()
        default: break
        }
    }

    private func headComplete(_ stream: HTTP2Stream, requestEnded: Bool) {
        stream.request.isComplete = requestEnded
        stream.request.beganAt = now
        if stream.state.headIsTooLarge || library.gate.hasCut {
            counters.add(.headerListsTooLarge)
            stream.refuseHead(limit: limits.maximumHeaderListBytes)
            return
        }
        stream.request.isAnnounced = true
        sink.requestBegan(stream)
    }

    /// The library answers a frame with RST_STREAM. Without a stream nothing else would limit how many of these wait to be sent.
    private func invalidFrameReceived(_ id: Int32) { if library.findStream(id) == nil { streamWasReset() } }

    private func requestEnded(_ id: Int32) {
        library.findStream(id)?.lend(HTTP2Stream.self) { stream in
            stream.request.isComplete = true
            if stream.request.isAnnounced, !stream.isReset { sink(of: stream).requestEnded(stream) }
        }
    }

    private func bodyReceived(_ id: Int32, _ bytes: UnsafeRawBufferPointer) {
        library.countBody(bytes.count)
        library.findStream(id)?.lend(HTTP2Stream.self) { stream in
            if stream.request.isAnnounced, !stream.isReset { sink(of: stream).requestBody(bytes, on: stream) }
        }
    }

    private func pingReceived(_ frame: UnsafePointer<nghttp2_frame>) {
        if frame.pointee.hd.flags & UInt8(NGHTTP2_FLAG_ACK.rawValue) != 0 {
            let payload = withUnsafeBytes(of: frame.pointee.ping.opaque_data) { $0.loadUnaligned(as: UInt64.self) }
            owner?.pingAnswered(UInt64(bigEndian: payload))
            return
        }
        if !pings.pinged(now: now, openStreams: openStreams) {
            counters.add(.tooManyPings)
            terminate(HTTP2ErrorCode.enhanceYourCalm, debugText: "too_many_pings")
        }
    }

    private func controlFrameReceived() {
        guard !controlFrames.take(now: now) else { return }
        counters.add(.controlFloods)
        terminate(HTTP2ErrorCode.enhanceYourCalm, debugText: "too many control frames")
    }

    /// A reset is how every watch and keep-alive stream ends, and every call that is past its deadline. Those do not count.
    private func isRapidReset(of id: Int32) -> Bool {
        library.findStream(id)?.lend(HTTP2Stream.self) {
            !$0.response.isSubmitted && now &- $0.request.beganAt < HTTP2Limits.rapidResetNanoseconds
        } ?? false
    }

    /// By the client, or by an error of its making.
    private func streamWasReset() {
        guard !resets.take(now: now) else { return }
        counters.add(.rapidResets)
        terminate(HTTP2ErrorCode.enhanceYourCalm, debugText: "too many stream resets")
    }

    // MARK: After writing

    private func frameSent(_ frame: UnsafePointer<nghttp2_frame>) {
        let header = frame.pointee.hd
        switch UInt32(header.type) {
        case NGHTTP2_DATA.rawValue, NGHTTP2_HEADERS.rawValue:
            pings.sentToClient()
            if header.flags & UInt8(NGHTTP2_FLAG_END_STREAM.rawValue) != 0 { responseSent(header.stream_id) }
        case NGHTTP2_RST_STREAM.rawValue: resetSent(header.stream_id, frame.pointee.rst_stream.error_code)
        default: break
        }
    }

    /// Header fields that are longer than the library sends leave their stream without an end: it is given one.
    private func frameNotSent(_ frame: UnsafePointer<nghttp2_frame>) {
        guard UInt32(frame.pointee.hd.type) == NGHTTP2_HEADERS.rawValue else { return }
        library.findStream(frame.pointee.hd.stream_id)?.lend(HTTP2Stream.self) { stream in
            if !stream.isReset { reset(stream, HTTP2ErrorCode.internalError) }
        }
    }

    private func responseSent(_ id: Int32) {
        library.findStream(id)?.lend(HTTP2Stream.self) { stream in
            stream.response.isSent = true
            // The client need not go on with a request that is answered already (RFC 9113, section 8.1).
            if !stream.request.isComplete { library.resetStream(id, HTTP2ErrorCode.noError) }
        }
    }

    /// The library resets streams for the client's errors; those that it never opened were counted as they arrived.
    private func resetSent(_ id: Int32, _ code: UInt32) {
        guard code != HTTP2ErrorCode.noError, let stream = library.findStream(id) else { return }
        if !stream.lend(HTTP2Stream.self, { $0.isReset }) { streamWasReset() }
    }

    private func streamClosed(_ id: Int32, _ code: UInt32) {
        guard let stream = library.findStream(id) else { return }
        let (index, isWhole) = stream.lend(HTTP2Stream.self) { ($0.state.index, $0.response.isSent) }
        closeStream(at: index, isWhole && code == HTTP2ErrorCode.noError ? .finished : .reset(code: code))
    }
}
