import CNGHTTP2

// What libnghttp2 calls while it reads and after it wrote.
extension HTTP2ClientSession {
    static let callbacks = NGHTTP2Callbacks { table in
        nghttp2_session_callbacks_set_on_begin_headers_callback(table) { _, frame, session in
            session!.lend(HTTP2ClientSession.self) { $0.headersBegan(frame!.pointee.hd.stream_id) }
            return 0
        }
        nghttp2_session_callbacks_set_on_header_callback(table) { _, _, name, nameCount, value, valueCount, _, session in
            let (name, value) = (
                UnsafeRawBufferPointer(start: name, count: nameCount), UnsafeRawBufferPointer(start: value, count: valueCount)
            )
            session!.lend(HTTP2ClientSession.self) { $0.headerReceived(name, value) }
            return 0
        }
        nghttp2_session_callbacks_set_on_frame_recv_callback(table) { _, frame, session in
            session!.lend(HTTP2ClientSession.self) { $0.frameReceived(frame!) }
            return 0
        }
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(table) { _, _, id, bytes, count, session in
            session!.lend(HTTP2ClientSession.self) { $0.bodyReceived(id, UnsafeRawBufferPointer(start: bytes, count: count)) }
            return 0
        }
        nghttp2_session_callbacks_set_on_frame_send_callback(table) { _, frame, session in
            session!.lend(HTTP2ClientSession.self) { $0.frameSent(frame!.pointee.hd) }
            return 0
        }
        nghttp2_session_callbacks_set_on_stream_close_callback(table) { _, id, code, session in
            session!.lend(HTTP2ClientSession.self) { $0.streamClosed(id, code) }
            return 0
        }
        nghttp2_session_callbacks_set_send_data_callback(table) { _, _, header, count, source, session in
            session!.lend(HTTP2ClientSession.self) { session in
                source!.pointee.ptr.lend(HTTP2ClientStream.self) { session.sendData($0, header!, count) }
            }
        }
    }

    // MARK: Reading

    private func headersBegan(_ id: Int32) {
        openHead = library.findStream(id).map { Unmanaged<HTTP2ClientStream>.fromOpaque($0) }
    }

    private func headerReceived(_ name: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) {
        openHead?._withUnsafeGuaranteedRef { $0.headerReceived(name, value, limit: configuration.maximumHeaderListBytes) }
    }

    private func frameReceived(_ frame: UnsafePointer<nghttp2_frame>) {
        let header = frame.pointee.hd
        let ends = header.flags & UInt8(NGHTTP2_FLAG_END_STREAM.rawValue) != 0
        switch UInt32(header.type) {
        case NGHTTP2_DATA.rawValue:
            if ends { library.findStream(header.stream_id)?.lend(HTTP2ClientStream.self) { finishResponse($0) } }
        case NGHTTP2_HEADERS.rawValue:
            guard let stream = openHead else { break }
            openHead = nil
            stream._withUnsafeGuaranteedRef { headComplete($0, ends: ends) }
        case NGHTTP2_SETTINGS.rawValue:
            if header.flags & UInt8(NGHTTP2_FLAG_ACK.rawValue) == 0 { sawSettings = true }
        case NGHTTP2_PING.rawValue:
            guard header.flags & UInt8(NGHTTP2_FLAG_ACK.rawValue) == 0 else { break }
            pinged(withUnsafeBytes(of: frame.pointee.ping.opaque_data) { UInt64(bigEndian: $0.loadUnaligned(as: UInt64.self)) })
        case NGHTTP2_GOAWAY.rawValue: drain(.goAway)
        default: break
        }
    }

    private func headComplete(_ stream: HTTP2ClientStream, ends: Bool) {
        if stream.state.headIsTooLarge || library.gate.hasCut { return reset(stream, HTTP2ErrorCode.enhanceYourCalm) }
        guard !stream.isReset else { return }
        if !stream.response.hasBegun {
            // An interim response: the real one follows.
            if let status = stream.responseHead.first(":status"), status.count == 3, status[0] == UInt8(ascii: "1") {
                stream.responseHead.removeAll()
                return
            }
            stream.response.hasBegun = true
            stream.receiver?.responseBegan(stream)
        }
        if ends { finishResponse(stream) }
    }

    private func finishResponse(_ stream: HTTP2ClientStream) {
        guard !stream.isReset, stream.isOpen else { return }
        stream.response.isComplete = true
        stream.receiver?.responseEnded(stream)
        // The server has answered without the rest of the request.
        if stream.isOpen, !stream.request.isSent { reset(stream, HTTP2ErrorCode.cancel) }
    }

    private func bodyReceived(_ id: Int32, _ bytes: UnsafeRawBufferPointer) {
        library.countBody(bytes.count)
        library.findStream(id)?.lend(HTTP2ClientStream.self) { stream in
            if !stream.isReset { stream.receiver?.responseBody(bytes, on: stream) }
        }
    }

    // MARK: After writing

    private func frameSent(_ header: nghttp2_frame_hd) {
        let type = UInt32(header.type)
        guard type == NGHTTP2_DATA.rawValue || type == NGHTTP2_HEADERS.rawValue else { return }
        library.findStream(header.stream_id)?.lend(HTTP2ClientStream.self) { stream in
            stream.request.progress = .sent
            if header.flags & UInt8(NGHTTP2_FLAG_END_STREAM.rawValue) != 0 { stream.request.isSent = true }
        }
    }

    private func streamClosed(_ id: Int32, _ code: UInt32) {
        guard let stream = library.findStream(id) else { return }
        let (index, end) = stream.lend(HTTP2ClientStream.self) { ($0.state.index, Self.end(of: $0, code)) }
        closeStream(at: index, end)
    }

    /// libnghttp2 closes streams above a GOAWAY's last one, and those it could not send any more, as if they had been refused.
    private static func end(of stream: HTTP2ClientStream, _ code: UInt32) -> ClientStreamEnd {
        if stream.response.isComplete { return .finished }
        if let resetCode = stream.state.resetCode { return .reset(code: resetCode) }
        if code == HTTP2ErrorCode.refusedStream || stream.request.progress != .sent { return .neverProcessed }
        return .reset(code: code)
    }
}
