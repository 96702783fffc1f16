import Budget

// What the client's frames mean.
extension HTTP2ServerSession: HTTP2Session {
    typealias Stream = HTTP2Stream

    func streamBegins(_ id: Int32) -> Unmanaged<SessionStream>? {
        if id - wire.highestStream > 2 { skippedStreams = (wire.highestStream + 1)..<id }
        wire.highestStream = id
        guard !takesNoMoreStreams else { return nil }
        guard streams.count < limits.maximumConcurrentStreams else {
            wire.sendReset(id, HTTP2ErrorCode.refusedStream)
            countReset()
            return nil
        }
        return .passUnretained(openStream(id))
    }

    /// Trailers of a request are read and forgotten.
    func fields(of stream: HTTP2Stream) -> HeaderBlock? { stream.request.hasHead || stream.isReset ? nil : stream.requestHead }

    func blockReceived(_ summary: FieldSummary, on stream: HTTP2Stream) {
        guard !exchange(&stream.request.hasHead, with: true) else {
            let isWhole = stream.state.inputHasEnded && stream.state.announcedBytes ?? 0 == 0
            if !isWhole || !summary.isTrailers { streamFailed(stream, HTTP2ErrorCode.protocolError) }
            return
        }
        stream.request.beganAt = now
        guard !summary.isTooLarge else {
            counters.add(.headerListsTooLarge)
            let text = "received metadata larger than max (\(limits.maximumHeaderListBytes) bytes)"
            return stream.refuseHead(isCall: summary.namesGRPC, httpStatus: 431, text)
        }
        guard summary.isRequest, !stream.state.inputHasEnded || summary.contentLength ?? 0 == 0 else {
            return streamFailed(stream, HTTP2ErrorCode.protocolError)
        }
        guard admitHead(of: stream) else {
            return stream.refuseHead(isCall: summary.namesGRPC, httpStatus: 429, ClientAccount.refusalText)
        }
        stream.state.announcedBytes = summary.contentLength
        stream.request.isAnnounced = true
        stream.request.awaitsBody = !stream.state.inputHasEnded
        connection.traffic.requests += 1
        sink.requestBegan(stream)
    }

    func bodyReceived(_ bytes: UnsafeRawBufferPointer, on stream: HTTP2Stream) {
        if stream.request.awaitsBody, !bytes.isEmpty { sink(of: stream).requestBody(bytes, on: stream) }
    }

    func inputEnded(_ stream: Unmanaged<SessionStream>) {
        stream.lend(as: HTTP2Stream.self) { if $0.request.awaitsBody { sink(of: $0).requestEnded($0) } }
    }

    func streamFailed(_ stream: HTTP2Stream, _ code: UInt32) {
        // Fields that no sink has seen are not charged.
        if !stream.request.isAnnounced { stream.requestHead.removeAll() }
        reset(stream, code)
        countError()
    }

    /// RFC 9113, sections 5.1 and 5.1.1.
    func closedStreamWasUsed(_ header: FrameHeader) throws(ProtocolViolation) {
        let id = header.stream
        guard !wire.recentResets.mayContain(id), !takesNoMoreStreams || id <= lastStream else { return }
        guard header.kind == .data else {
            if skippedStreams.contains(id) { throw ProtocolViolation("a new stream has a lower ID than an earlier one") }
            throw ProtocolViolation(HTTP2ErrorCode.streamClosed, "HEADERS on a closed stream")
        }
        wire.sendReset(id, HTTP2ErrorCode.streamClosed)
        countError()
    }

    /// A reset is how every watch and keep-alive stream ends, and every call that is past its deadline. Those do not count.
    func streamWasReset(_ stream: Unmanaged<SessionStream>, _ code: UInt32) {
        let (index, isRapid) = stream.lend(as: HTTP2Stream.self) {
            ($0.state.index, !$0.response.headIsSent && now &- $0.request.beganAt < HTTP2Limits.rapidResetNanoseconds)
        }
        if isRapid { countReset() }
        closeStream(at: index, .reset(code: code))
    }

    private func countReset() { resets.noteReset(streams: connection.traffic.requests, now: now) }

    private func countError() {
        if !streamErrors.take(now: now) { calmDown(.rapidResets, "too many stream resets") }
    }

    func pinged(_ payload: UInt64, isAnswer: Bool) {
        if isAnswer {
            owner?.pingAnswered(payload)
        } else if pings.pinged(now: now, openStreams: openStreams) {
            wire.ping(payload, isAnswer: true)
        } else if connection.isEncrypted {
            controlFrameReceived()
            wire.ping(payload, isAnswer: true)
        } else {
            calmDown(.tooManyPings, "too_many_pings")
        }
    }

    func controlFrameReceived() {
        if !controlFrames.take(now: now) { calmDown(.controlFloods, "too many control frames") }
    }

    func peerGoesAway(last: Int32) { clientIsLeaving = true }

    private func calmDown(_ counter: ServerCounter, _ text: StaticString) {
        counters.add(counter)
        terminate(ProtocolViolation(HTTP2ErrorCode.enhanceYourCalm, text))
    }
}
