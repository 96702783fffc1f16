import NIOCore

extension HTTP1ConnectionHandler: HTTPResponseWriter {
    var isWritable: Bool { context?.channel.isWritable ?? false }

    func isFull(for count: Int) -> Bool { !isWritable && queuedOutput >= loop.configuration.http1.maximumQueuedOutput }

    /// Zero for a channel that cannot tell how much it holds.
    var queuedOutput: Int { (try? context?.channel.syncOptions?.getOption(.bufferedWritableBytes)) ?? 0 }

    func writeHead(status: Int, fields: [HTTPField], bodyLength: Int?) {
        guard let context else { return }
        // What is left of the body is not read to its end.
        if bodyIsOpen { answer.keepsAlive = false }
        answer.begin(status: status, fields: fields, bodyLength: bodyLength, date: loop.httpDate, context.channel.allocator)
    }

    func writeBody(_ bytes: UnsafeRawBufferPointer) {
        guard let context else { return }
        loop.counters.add(.bytesSent, bytes.count)
        answer.append(bytes, context.channel.allocator)
    }

    func writeEnd() {
        guard let context else { return }
        let buffer = answer.end()
        requestBytes = 0
        chargeInput()
        guard answer.keepsAlive else { return closeOnceSent(buffer) }
        state = .idle
        armIdle()
        context.writeAndFlush(wrapOutboundOut(buffer), promise: nil)
        parseLater()
    }

    var mayProbeClient: Bool {
        guard case .responding(let exchange) = state else { return false }
        return !exchange.isStreaming && !isClosing && answer.bytesSentEarly == 0
    }

    /// A closed connection looks like a half-closed one until something is written. Then it is reset, which cancels its request.
    func probeClient() {
        guard mayProbeClient else { return }
        context?.writeAndFlush(wrapOutboundOut(answer.beginEarly()), promise: nil)
    }

    func abort() { closeNow() }

    var openRequests: [OpenRequest] {
        guard context != nil, !bodyIsOpen else { return [] }
        guard case .responding(let exchange) = state else {
            return queuedOutput > 0 ? [OpenRequest(number: requestNumber, target: "", awaitsResponse: false)] : []
        }
        let target = exchange.request.path + "?" + exchange.request.query
        return [OpenRequest(number: requestNumber, target: target, awaitsResponse: !exchange.isStreaming)]
    }

    func takeOver() -> (any Channel)? {
        guard let context, !isClosing, !loop.isDraining, !hasAllInput, answer.bytesSentEarly == 0 else { return nil }
        let channel = context.channel
        try? channel.syncOptions?.setOption(.allowRemoteHalfClosure, value: false)
        isTakenOver = true
        connectionEnded()
        context.pipeline.syncOperations.removeHandler(self, promise: nil)
        return channel
    }

    func flush() {
        guard let context, let buffer = answer.take() else { return }
        context.writeAndFlush(wrapOutboundOut(buffer), promise: nil)
    }

    /// The loop's buffer takes 64 KiB at a time.
    func readInLargePieces() {
        let sizes = AdaptiveRecvByteBufferAllocator(minimum: 2 << 10, initial: 64 << 10, maximum: 256 << 10)
        try? context?.channel.syncOptions?.setOption(.recvAllocator, value: sizes)
    }

    func setReading(_ isReading: Bool) {
        guard let context, bodyIsOpen else { return }
        try? context.channel.syncOptions?.setOption(.autoRead, value: isReading)
        if isReading { armBodyTimeout() } else { timeLimit.clear() }
    }
}
