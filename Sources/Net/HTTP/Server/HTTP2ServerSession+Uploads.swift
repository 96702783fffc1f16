/// A request that is collected whole and does not fit into the window that streams begin with.
struct Upload {
    enum Admission { case none, waiting, admitted }

    var admission = Admission.none
    /// This or an earlier message of the stream was admitted.
    var hasBeenAdmitted = false
    /// The length that the client has announced; 0 if none.
    var expectedBytes = 0
    /// What is still to come of an admitted request.
    var promisedBytes = 0
    /// Window that the sink has given back while the request waits.
    var deferredCredit = 0
    /// What was still to come when it was last admitted.
    var admittedBytes: Int = 0
    /// See ``HTTP2Stream/wasHeldBack()``.
    var hasWaited: Bool = false
}

/// The uploads of one connection.
struct Uploads {
    /// Oldest first. Streams that wait no longer are dropped when they come to the front.
    var waiting: ArraySlice<HTTP2Stream> = []
    var promisedBytes = 0
    /// Open streams that have been admitted.
    var openStreams = 0
    /// The sum of their ``Upload/admittedBytes``.
    var admittedBytes: Int = 0
    var ticksWithoutAdmission = 0
}

// Flow control of large requests. A stream begins with a small window and gets the rest only when all of its request fits into half of the
// connection's allowance. So an admitted request can always finish, and small requests, which need no more window, pass those that wait.
// If many requests together fill the allowance within their first windows, those windows are narrowed, so that they need admission too.
extension HTTP2ServerSession {
    /// One second.
    private static var mostTicksWithoutAdmission: Int { 4 }
    /// More would only wait in the application's queue until they time out.
    private static var mostPendingBytes: Int { 16 << 20 }
    private static var narrowWindow: Int { 1 << 10 }
    /// So much is admitted while the windows are narrow, although the beginnings of the waiting requests exceed the usual limits.
    private var leastAdmittedBytes: Int { min(2 << 20, account.allowance / 16) }

    private var requestBytes: Int { keptInput + account.pendingBytes }
    /// Leaves space for the connection's window, which the client may use up before it learns of the narrowing.
    private var crowdedBytes: Int { min(account.allowance, limits.connectionInputLimit) / 8 * 3 }

    func narrowWindowsIfCrowded() {
        guard requestBytes > 512 << 10, wire.narrowing == 0, wire.closedWindow > 0,
            requestBytes > crowdedBytes || account.held > account.allowance / 8 * 3
        else { return }
        wire.narrowWindows(by: HTTP2Wire.usualWindow - Self.narrowWindow)
        // Credit that was too little to be sent may be more than the whole window now.
        for stream in streams.all { _ = wire.credit(0, to: stream) }
        noteOutput()
        owner?.startTicking()
    }

    func credit(_ count: Int, to stream: HTTP2Stream) {
        let isWhole: Bool = stream.upload.admission == .none && stream.memory.inputBytes == stream.upload.expectedBytes
        guard isLarge(stream), stream.upload.admission != .admitted, !isWhole else {
            if wire.credit(count, to: stream) { noteOutput() }
            return
        }
        stream.upload.deferredCredit += count
        guard stream.upload.admission == .none else { return }
        stream.upload.admission = .waiting
        if uploads.waiting.count > 2 * streams.count + keptStreamCapacity { uploads.waiting.removeAll { !$0.isWaitingForMemory } }
        uploads.waiting.append(stream)
        admitUploads()
        if stream.isWaitingForMemory { stream.upload.hasWaited = true }
        guard uploads.waiting.count == 1 else { return }
        uploads.ticksWithoutAdmission = 0
        account.report(.slowed, cause: "request bodies")
        owner?.startTicking()
    }

    private func isLarge(_ stream: HTTP2Stream) -> Bool {
        max(stream.upload.expectedBytes, stream.memory.inputBytes) > HTTP2Wire.usualWindow - wire.narrowing
    }

    func inputArrived(_ count: Int, on stream: HTTP2Stream) {
        let arrived = min(count, stream.upload.promisedBytes)
        stream.upload.promisedBytes -= arrived
        uploads.promisedBytes -= arrived
    }

    /// The next large message of the stream has to be admitted again.
    func inputWasTaken(from stream: HTTP2Stream) {
        stream.upload.expectedBytes = 0
        guard stream.upload.admission != .none, !isLarge(stream) else { return }
        stream.upload.admission = .none
        uploads.promisedBytes -= exchange(&stream.upload.promisedBytes, with: 0)
        credit(exchange(&stream.upload.deferredCredit, with: 0), to: stream)
    }

    /// - Parameter forcesOne: The first is admitted even if it may not fit. It is refused when it turns out not to.
    func admitUploads(forcesOne: Bool = false) {
        var isForced = forcesOne
        while let stream = uploads.waiting.first {
            if stream.isWaitingForMemory, !isTerminating {
                let missing = stream.upload.expectedBytes - stream.memory.inputBytes
                let wanted = missing > 0 ? missing : wire.streamWindow
                guard exchange(&isForced, with: false) || fits(wanted) else { return }
                admit(stream, wanted)
            }
            uploads.waiting.removeFirst()
        }
        uploads.waiting = []
    }

    private func fits(_ wanted: Int) -> Bool {
        // What a connection holds in watchers does not fall by waiting, so one request at a time may use all of the allowance.
        guard uploads.openStreams > 0 else { return account.admitsLarge(wanted) }
        let coming = uploads.promisedBytes + wanted
        if wire.narrowing > 0, uploads.admittedBytes + wanted <= leastAdmittedBytes {
            return account.admitsLarge(coming) && keptInput + coming <= limits.connectionInputLimit
        }
        return !account.shouldSlowDown(adding: coming) && keptInput + coming <= limits.connectionInputLimit / 2
            && requestBytes + coming <= Self.mostPendingBytes
    }

    private func admit(_ stream: HTTP2Stream, _ wanted: Int) {
        (stream.upload.admission, stream.upload.promisedBytes) = (.admitted, wanted)
        if !exchange(&stream.upload.hasBeenAdmitted, with: true) { uploads.openStreams += 1 }
        uploads.promisedBytes += wanted
        uploads.admittedBytes += wanted - exchange(&stream.upload.admittedBytes, with: wanted)
        uploads.ticksWithoutAdmission = 0
        wire.openWindow(of: stream)
        _ = wire.credit(exchange(&stream.upload.deferredCredit, with: 0), to: stream)
        noteOutput()
    }

    /// Admitted streams may stay open for ever, and must not block the others for as long.
    func tickUploads() {
        uploads.ticksWithoutAdmission += 1
        admitUploads(forcesOne: uploads.ticksWithoutAdmission >= Self.mostTicksWithoutAdmission)
        guard wire.narrowing > 0, uploads.waiting.isEmpty, requestBytes <= crowdedBytes / 2 else { return }
        wire.narrowWindows(by: 0)
        noteOutput()
    }
}
