import Glibc
import NIOCore
import Synchronization

/// A connected socket of a ``PollingEventLoop`` as a channel for NIO's handlers, with the events of NIO's own sockets. It reads into the loop's
/// buffer, so an idle one holds none.
///
/// `@unchecked Sendable`: other threads reach constants and atomics, and `madePipeline`, which is set before anybody knows the channel. The rest is
/// touched by the loop and by the pipeline, which brings every call to the loop.
public final class PolledChannel: Channel, @unchecked Sendable {
    private enum Output {
        case open
        /// It ends behind what was written.
        case ending(EventLoopPromise<Void>?)
        case ended
    }

    public let remoteAddress: SocketAddress?
    private let loop: PollingEventLoop
    private let descriptor: Int32
    private let closed: EventLoopPromise<Void>
    private var madePipeline: ChannelPipeline!
    private let active = Atomic(false)
    private let writable = Atomic(true)

    var options = Options()
    private(set) var pending = PendingWrites()
    /// The peer has sent something. To be read on the loop.
    public private(set) var hasReceived: Bool = false
    private var isOpen = true
    /// What the kernel has told and no call has found untrue since.
    private var readiness = Readiness.writable
    private var isReadWanted = false
    private var isReading = false
    private var isWriting = false
    private var inputHasEnded = false
    private var output = Output.open
    private var writeFailure: SocketError?

    private static let readBytes = 64 << 10
    /// Less than this is copied out of the loop's buffer, so that a handler that keeps it does not keep all of that.
    private static let handOverBytes = 32 << 10
    // So many calls, and then other sockets have their turn.
    private static let readsAtOnce = 4
    private static let writesAtOnce = 16

    private init(_ loop: PollingEventLoop, _ descriptor: Int32, _ remoteAddress: SocketAddress?) {
        self.loop = loop
        self.descriptor = descriptor
        self.remoteAddress = remoteAddress
        closed = loop.makePromise()
        madePipeline = ChannelPipeline(channel: self)
    }

    /// Takes over a connected socket that does not block. To be called on the loop.
    /// - Parameter configure: adds the handlers. The socket is closed if it throws; else `channelActive` follows.
    @discardableResult
    public static func open(
        _ descriptor: Int32, to remoteAddress: SocketAddress?, on loop: PollingEventLoop,
        configure: (any Channel) throws -> Void
    ) rethrows -> any Channel {
        let channel = PolledChannel(loop, descriptor, remoteAddress)
        loop.watch(descriptor, for: channel)
        do { try configure(channel) } catch {
            channel.end(error)
            throw error
        }
        guard channel.isOpen else { return channel }
        channel.active.store(true, ordering: .relaxed)
        channel.handlers.fireChannelActive()
        channel.sendFlushed()
        channel.offerToRead()
        return channel
    }

    public var eventLoop: any EventLoop { loop }
    public var pipeline: ChannelPipeline { madePipeline }
    public var allocator: ByteBufferAllocator { ByteBufferAllocator() }
    public var closeFuture: EventLoopFuture<Void> { closed.futureResult }
    /// Known on the loop only.
    public var localAddress: SocketAddress? { loop.inEventLoop && isOpen ? Sockets.localAddress(descriptor) : nil }
    public var parent: (any Channel)? { nil }
    public var isActive: Bool { active.load(ordering: .relaxed) }
    public var isWritable: Bool { writable.load(ordering: .relaxed) }
    // swift-format-ignore: NoLeadingUnderscores
    public var _channelCore: any ChannelCore { self }

    private var handlers: ChannelPipeline.SynchronousOperations { pipeline.syncOperations }

    /// Asks the kernel who has made this accepted connection. To be called on the loop.
    public func findCaller() -> SocketCaller { isOpen ? SocketCaller(of: descriptor, from: remoteAddress) : .unknown }

    /// See ``Sockets/resetWhenClosed(_:)``. To be called on the loop.
    public func resetWhenClosed() { if isOpen { Sockets.resetWhenClosed(descriptor) } }

    /// See ``Sockets/limitSilence(_:to:)``. To be called on the loop.
    public func limitSilence(to limit: Duration?) { if isOpen { Sockets.limitSilence(descriptor, to: limit) } }

    // MARK: Reading

    /// The peer has said all it will. That is read whether handlers want it or not, or they would not hear of the end; the socket's buffer bounds it.
    private var isPeerDone: Bool { !readiness.isDisjoint(with: [.inputEnds, .hangUp, .failed]) }

    private var mayRead: Bool { isActive && !inputHasEnded && (isPeerDone || isReadWanted && readiness.contains(.readable)) }

    /// A handler that has enough holds this back.
    private func offerToRead() { if isActive, options.readsByItself, !isReadWanted, !inputHasEnded { handlers.read() } }

    func readingWasSwitched() { if options.readsByItself { read0() } else { isReadWanted = false } }

    private func receive() {
        isReading = true
        defer { isReading = false }
        var hasRead = false
        for _ in 0..<Self.readsAtOnce where isOpen {
            let bytes: ByteBuffer?
            do { bytes = try readOnce() } catch {
                handlers.fireErrorCaught(error)
                return end(error)
            }
            guard let bytes else { break }
            guard bytes.readableBytes > 0 else { return inputEnds() }
            (hasRead, hasReceived, isReadWanted) = (true, true, false)
            handlers.fireChannelRead(NIOAny(bytes))
            guard readiness.contains(.readable) else { break }
        }
        if hasRead, isOpen { handlers.fireChannelReadComplete() }
        offerToRead()
        if mayRead { loop.goOnLater(self) }
    }

    /// nil if there is nothing now, and no bytes at the end.
    private func readOnce() throws(SocketError) -> ByteBuffer? {
        let own = options.ownBuffers?.buffer(allocator: allocator)
        let isShared = own == nil
        var buffer = (consume own) ?? loop.readBuffer.take() ?? allocator.buffer(capacity: Self.readBytes)
        defer { if isShared { loop.readBuffer = buffer } }
        buffer.clear()
        var code: Int32 = 0
        let count = buffer.writeWithUnsafeMutableBytes(minimumWritableBytes: 0) { room in
            let count = recv(descriptor, room.baseAddress, room.count, 0)
            if count < 0 { code = errno }
            return max(0, count)
        }
        // What does not fill the buffer was all there is: that spares the call that would say so.
        if buffer.writableBytes > 0 { readiness.remove(.readable) }
        if code == EAGAIN, !isPeerDone { return nil }
        guard code == 0 else { throw SocketError("read", code) }
        loop.countTraffic(count)
        _ = options.ownBuffers?.record(actualReadBytes: count)
        return count < Self.handOverBytes ? buffer.withUnsafeReadableBytes { allocator.buffer(bytes: $0) } : buffer
    }

    private func inputEnds() {
        handlers.fireChannelReadComplete()
        guard isOpen, options.allowsHalfClosure, writeFailure == nil else { return end(writeFailure ?? ChannelError.eof) }
        if case .ended = output { return end(ChannelError.eof) }
        inputHasEnded = true
        handlers.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
    }

    // MARK: Writing

    private var maySend: Bool { pending.hasFlushed && readiness.contains(.writable) && isActive && writeFailure == nil }

    private func sendFlushed() {
        // Handlers that hear of room write and flush from within.
        guard !isWriting, maySend else { return }
        isWriting = true
        defer { isWriting = false }
        for _ in 0..<Self.writesAtOnce {
            sendOnce()
            guard maySend else { return endOutputIfDue() }
        }
        loop.goOnLater(self)
    }

    private func sendOnce() {
        do {
            let unsent: Int = pending.byteCount
            guard let kept = try pending.send(to: descriptor) else { return readiness.subtract(.writable) }
            loop.countTraffic(unsent - pending.byteCount)
            for promise in kept { promise.succeed() }
        } catch {
            // What the peer said before it left is read first: it may be the reason.
            writeFailure = error
            readiness.insert(.failed)
            return loop.goOnLater(self)
        }
        guard !isWritable, isOpen, pending.byteCount < options.waterMark.low else { return }
        writable.store(true, ordering: .relaxed)
        handlers.fireChannelWritabilityChanged()
    }

    private func endOutputIfDue() {
        guard case .ending(let promise) = output, pending.isEmpty else { return }
        output = .ended
        if inputHasEnded { return end(ChannelError.outputClosed, promise) }
        shutdown(descriptor, Int32(SHUT_WR))
        promise?.succeed()
        handlers.fireUserInboundEventTriggered(ChannelEvent.outputClosed)
    }

    // MARK: The end

    /// Drops what has not left.
    private func end(_ error: any Error, _ promise: EventLoopPromise<Void>? = nil) {
        guard exchange(&isOpen, with: false) else { return }
        loop.close(descriptor)
        let wasActive = active.exchange(false, ordering: .relaxed)
        if case .ending(let waiting) = exchange(&output, with: .ended) { waiting?.fail(error) }
        for broken in pending.abandon() { broken.fail(error) }
        promise?.succeed()
        if wasActive { handlers.fireChannelInactive() }
        // Handlers may be on the stack.
        loop.execute { [self] in
            removeHandlers(pipeline: pipeline)
            closed.succeed()
        }
    }
}

extension PolledChannel: PolledSocket {
    public func ready(_ news: Readiness) {
        readiness.formUnion(news)
        goOn()
    }

    public func goOn() {
        sendFlushed()
        if mayRead { receive() }
        if inputHasEnded, !readiness.isDisjoint(with: [.hangUp, .failed]) {
            end(writeFailure ?? SocketError("read", ECONNRESET))
        }
    }

    public func loopEnds() { close(promise: nil) }
}

/// What arrives from the pipeline.
extension PolledChannel: ChannelCore {
    public func write0(_ data: NIOAny, promise: EventLoopPromise<Void>?) {
        if case .ended = output {
            promise?.fail(isOpen ? ChannelError.outputClosed : ChannelError.ioOnClosedChannel)
            return
        }
        pending.append(unwrapData(data, as: ByteBuffer.self), promise)
        guard isWritable, pending.byteCount > options.waterMark.high else { return }
        writable.store(false, ordering: .relaxed)
        handlers.fireChannelWritabilityChanged()
    }

    public func flush0() {
        pending.flush()
        sendFlushed()
    }

    public func read0() {
        isReadWanted = true
        if !isReading, mayRead { loop.goOnLater(self) }
    }

    public func close0(error: any Error, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        switch (mode, output) {
        case _ where !isOpen: promise?.fail(ChannelError.alreadyClosed)
        case (.all, _): end(error, promise)
        case (.input, _): promise?.fail(ChannelError.operationUnsupported)
        case (.output, .ending), (.output, .ended): promise?.fail(ChannelError.outputClosed)
        case (.output, .open):
            output = .ending(promise)
            endOutputIfDue()
        }
    }

    public func localAddress0() throws -> SocketAddress { try known(localAddress) }
    public func remoteAddress0() throws -> SocketAddress { try known(remoteAddress) }

    private func known(_ address: SocketAddress?) throws -> SocketAddress {
        guard let address else { throw ChannelError.operationUnsupported }
        return address
    }

    // The socket is connected from the start.
    public func register0(promise: EventLoopPromise<Void>?) { promise?.fail(ChannelError.operationUnsupported) }
    public func bind0(to: SocketAddress, promise: EventLoopPromise<Void>?) { promise?.fail(ChannelError.operationUnsupported) }
    public func connect0(to: SocketAddress, promise: EventLoopPromise<Void>?) { promise?.fail(ChannelError.operationUnsupported) }
    public func triggerUserOutboundEvent0(_ event: Any, promise: EventLoopPromise<Void>?) {
        promise?.fail(ChannelError.operationUnsupported)
    }

    // What no handler has taken is dropped.
    public func channelRead0(_ data: NIOAny) {}
    public func errorCaught0(error: any Error) {}
}
