import Budget

/// What one stream is charged for on its connection's account.
struct StreamMemory {
    /// The stream's objects and its request's header fields.
    var headBytes = 0
    /// Header fields that count against ``HTTP2Limits/connectionHeaderLimit``.
    var largeHeaderBytes = 0
    /// Request bytes that the sink keeps.
    var inputBytes = 0
    var outputBytes = 0
    /// Whatever else the sink holds for the stream.
    var sinkBytes = 0

    var total: Int { headBytes + inputBytes + outputBytes + sinkBytes }
}

/// Whether the output that makes requests or writers wait is being read.
struct OutputProgress {
    /// The most output since it last fell, and the ticks since then.
    var queuedBytes = 0
    var ticks = 0
    /// Those of them at which the client was paused, or its link was full.
    var excusedTicks: Int = 0
    /// Some streams are not read, so waiting would not help the others: their requests pass. It lasts as long as the hold or pause.
    var isStalled = false
}

// The connection's account: what is charged to it, what is refused, and what is cancelled.
extension HTTP2ServerSession {
    /// A stream, a call and their buffers while they are small.
    static var streamOverhead: Int { 2 << 10 }
    /// Output below this is never paused, however small the allowance is.
    private static var leastPausedOutput: Int { 1 << 20 }
    static let tickInterval = Duration.milliseconds(250)
    /// Output counts as being read while it falls by so much in a second.
    private static var leastProgress: Int { 256 << 10 }
    private static var ticksUntilStalled: Int { 4 }
    private static var ticksUntilCancelled: Int { 20 }
    private static var mostExcusedTicks: Int { 220 }

    // MARK: Streams and header fields

    func chargeHead(_ count: Int, to stream: HTTP2Stream) {
        stream.memory.headBytes += count
        headBytes += count
        account.add(count)
    }

    /// False if the request has to be refused. Small requests are measured against the other requests alone, so that they pass on a
    /// connection whose allowance is taken by something else.
    func admitHead(of stream: HTTP2Stream) -> Bool {
        let size = stream.requestHead.listSize
        if size > HTTP2Limits.smallBytes {
            guard largeHeaderBytes + size <= limits.connectionHeaderLimit, account.admitsLarge(size) else {
                return refuse("request headers")
            }
            largeHeaderBytes += size
            stream.memory.largeHeaderBytes = size
        } else if !account.allows(headBytes + size) {
            return refuse("open streams")
        }
        chargeHead(size, to: stream)
        return true
    }

    private func refuse(_ cause: String) -> Bool {
        account.report(.refused, cause: cause)
        return false
    }

    /// The stream has left the session.
    func releaseMemory(of stream: HTTP2Stream) {
        let memory = exchange(&stream.memory, with: StreamMemory())
        headBytes -= memory.headBytes
        largeHeaderBytes -= memory.largeHeaderBytes
        keptInput -= memory.inputBytes
        outputMemory -= memory.outputBytes
        account.add(-memory.total)
        if stream.upload.hasBeenAdmitted { uploads.openStreams -= 1 }
        uploads.admittedBytes -= stream.upload.admittedBytes
        uploads.promisedBytes -= exchange(&stream.upload, with: Upload()).promisedBytes
    }

    /// Frames and header blocks that are not complete, and frames that wait for the socket.
    func chargeBuffers() { buffers.set(wire.isClosed ? 0 : wire.bufferedBytes, on: account) }

    // MARK: Input

    func keepInput(_ count: Int, of stream: HTTP2Stream) -> Bool {
        stream.memory.inputBytes += count
        keptInput += count
        account.add(count)
        guard count > 0 else {
            inputWasTaken(from: stream)
            return true
        }
        inputArrived(count, on: stream)
        guard keptInput <= limits.connectionInputLimit else {
            counters.add(.connectionInputLimits)
            return false
        }
        let fits = stream.memory.inputBytes > HTTP2Limits.smallBytes ? account.admitsLarge(0) : account.allows(keptInput)
        return fits || refuse("request bodies")
    }

    // MARK: Output

    /// To be called when the stream's output has changed.
    func chargeOutput(of stream: HTTP2Stream) {
        let change = stream.output.footprint - stream.memory.outputBytes
        guard change != 0 else { return }
        stream.memory.outputBytes += change
        outputMemory += change
        account.add(change)
        guard change > 0, outputMemory > Self.leastPausedOutput, pausedUntil == nil, outputMemory > account.budget.allowance / 2
        else {
            return
        }
        let mark = max(Self.leastPausedOutput, account.budget.allowance / 2)
        pausedUntil = mark / 4 * 3
        account.report(.slowed, cause: "responses")
        owner?.startTicking()
    }

    /// Ends the pause once enough has been sent. True if it has ended.
    func resumeOutput() -> Bool {
        guard let pausedUntil, outputMemory <= pausedUntil, !isTerminating else { return false }
        self.pausedUntil = nil
        if !isHoldingInput { progress = OutputProgress() }
        // The first few may fill the connection again, so waiting requests and the streams take turns at being first.
        resumptions += 1
        if resumptions.isMultiple(of: 2) { _ = releaseHeld() }
        let all = streams.all
        for offset in all.indices where self.pausedUntil == nil {
            nextResumed = offset == 0 ? nextResumed % all.count : (nextResumed + 1) % all.count
            let stream = all[nextResumed]
            if stream.request.isAnnounced, stream.acceptsOutput, stream.isWritable { sink(of: stream).outputDrained(stream) }
        }
        nextResumed += 1
        return true
    }

    // MARK: Time

    /// Called every ``tickInterval`` for as long as it returns true. The account also falls, and the allowance rises, without any traffic
    /// on the connection.
    func tick() -> Bool {
        tickUploads()
        if isHoldingInput || pausedUntil != nil { tickOutput() }
        return pausedUntil != nil || (isHoldingInput && !progress.isStalled) || !uploads.waiting.isEmpty || wire.narrowing > 0
    }

    /// Streams that are not read must not stop the others, which behind a proxy belong to other clients.
    private func tickOutput() {
        let hasFallen = queuedOutput <= progress.queuedBytes - Self.leastProgress
        progress.queuedBytes = hasFallen ? queuedOutput : max(progress.queuedBytes, queuedOutput)
        progress.ticks = hasFallen ? 0 : progress.ticks + 1
        if hasFallen { progress.excusedTicks = 0 }
        if progress.ticks == Self.ticksUntilStalled { checkClient() }
        if progress.ticks > Self.ticksUntilStalled, !isClientReading { progress.excusedTicks += 1 }
        if progress.ticks >= Self.ticksUntilStalled, wire.waitsOnlyForStreams, !exchange(&progress.isStalled, with: true) {
            noteOutput()
        }
        guard let pausedUntil, streams.count > 1,
            progress.ticks - min(progress.excusedTicks, Self.mostExcusedTicks) >= Self.ticksUntilCancelled
                || (progress.isStalled && !account.allows(outputMemory))
        else { return }
        cancelLargestStreams(ofAtLeast: HTTP2Limits.smallBytes, by: \.outputBytes) { outputMemory > pausedUntil }
    }

    /// The client reads its connection, if not every stream. Otherwise cancelling some streams would not help the others.
    public var isClientReading: Bool { wire.waitsOnlyForStreams && wire.unacknowledgedSettings == 0 }

    /// ``isClientReading`` is false until the client has read all that was sent before this.
    public func checkClient() {
        wire.checkPeer()
        noteOutput()
    }

    /// Frees their memory now: a status or a reset that waited for its turn would wait for a client that does not read. gRPC clients
    /// report ENHANCE_YOUR_CALM as RESOURCE_EXHAUSTED.
    func cancelLargestStreams(ofAtLeast bytes: Int, by size: (StreamMemory) -> Int = \.total, while isOver: () -> Bool) {
        let largest = streams.all.filter { size($0.memory) >= bytes }.sorted { size($0.memory) > size($1.memory) }
        for stream in largest where stream.isOpen && isOver() {
            account.report(.cancelled, cause: "stream")
            evict(stream)
        }
    }

    func evict(_ stream: HTTP2Stream) {
        let code = stream.request.mayHaveEffect ? HTTP2ErrorCode.cancel : HTTP2ErrorCode.enhanceYourCalm
        wire.sendReset(stream.state.id, code)
        closeStream(at: stream.state.index, .reset(code: code))
        noteOutput()
    }
}
