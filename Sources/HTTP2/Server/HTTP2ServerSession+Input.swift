// What the client's frames mean.
extension HTTP2ServerSession: HTTP2Session {
    typealias Stream = HTTP2Stream

    func streamBegins(_ id: Int32) -> Unmanaged<SessionStream>? {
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
    func fields(of stream: HTTP2Stream) -> HeaderBlock? { stream.request.hasHead ? nil : stream.requestHead }

    func blockReceived(_ summary: FieldSummary, on stream: HTTP2Stream) {
        guard !exchange(&stream.request.hasHead, with: true) else {
            let isWhole = stream.state.inputHasEnded && stream.state.announcedBytes ?? 0 == 0
            if !isWhole || !summary.isTrailers { streamFailed(stream, HTTP2ErrorCode.protocolError) }
            return
        }
        stream.request.beganAt = now
        guard !summary.isTooLarge else {
            counters.add(.headerListsTooLarge)
            return stream.refuseHead(isCall: summary.namesGRPC, limit: limits.maximumHeaderListBytes)
        }
        guard summary.isRequest, !stream.state.inputHasEnded || summary.contentLength ?? 0 == 0 else {
            return streamFailed(stream, HTTP2ErrorCode.protocolError)
        }
        stream.state.announcedBytes = summary.contentLength
        stream.request.isAnnounced = true
        stream.request.awaitsBody = !stream.state.inputHasEnded
        sink.requestBegan(stream)
    }

    func bodyReceived(_ bytes: UnsafeRawBufferPointer, on stream: HTTP2Stream) {
        if stream.request.awaitsBody, !bytes.isEmpty { sink(of: stream).requestBody(bytes, on: stream) }
    }

    func inputEnded(_ stream: Unmanaged<SessionStream>) {
        stream.lend(as: HTTP2Stream.self) { if $0.request.awaitsBody { sink(of: $0).requestEnded($0) } }
    }

    func streamFailed(_ stream: HTTP2Stream, _ code: UInt32) {
        reset(stream, code)
        countReset()
    }

    /// A reset is how every watch and keep-alive stream ends, and every call that is past its deadline. Those do not count.
    func streamWasReset(_ stream: Unmanaged<SessionStream>, _ code: UInt32) {
        let (index, isRapid) = stream.lend(as: HTTP2Stream.self) {
            ($0.state.index, !$0.response.headIsSent && now &- $0.request.beganAt < HTTP2Limits.rapidResetNanoseconds)
        }
        if isRapid { countReset() }
        closeStream(at: index, .reset(code: code))
    }

    /// By the client, or by an error of its making.
    private func countReset() {
        if !resets.take(now: now) { calmDown(.rapidResets, "too many stream resets") }
    }

    func pinged(_ payload: UInt64, isAnswer: Bool) {
        if isAnswer {
            owner?.pingAnswered(payload)
        } else if pings.pinged(now: now, openStreams: openStreams) {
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
