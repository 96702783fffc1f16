import CNGHTTP2

/// Why a connection cannot go on. The texts are for the log.
public enum HTTP2SessionError: Error, Equatable, Sendable, CustomStringConvertible {
    /// libnghttp2 refused what arrived, or ran out of memory.
    case library(code: Int32, text: String)
    case closed

    init(code: Int) { self = .library(code: Int32(code), text: String(cString: nghttp2_strerror(Int32(code)))) }

    public var description: String {
        switch self {
        case .library(let code, let text): "\(text) (\(code))"
        case .closed: "the session is closed"
        }
    }
}

/// HTTP/2 error codes that are used here (RFC 9113, section 7).
public enum HTTP2ErrorCode {
    public static let noError: UInt32 = 0x0
    public static let protocolError: UInt32 = 0x1
    public static let internalError: UInt32 = 0x2
    public static let frameSizeError: UInt32 = 0x6
    public static let refusedStream: UInt32 = 0x7
    public static let cancel: UInt32 = 0x8
    public static let enhanceYourCalm: UInt32 = 0xb
}

/// One session of libnghttp2, with everything that a server and a client do alike: received bytes go in, frames come out, and the peer's
/// windows are given back.
///
/// ``HTTP2ServerSession`` and ``HTTP2ClientSession`` own one each. They get the library's callbacks, because what a frame means differs
/// between the two. Confined to one event loop; it knows no sockets and no clock.
///
/// The library is used directly, and not swift-nio-http2, so that one write carries the frames of all streams of a connection, and flow control
/// follows what the reader of a stream has taken.
final class NGHTTP2Session {
    enum Role { case server, client }

    typealias Setting = (identifier: nghttp2_settings_id, value: UInt32)

    /// libnghttp2's own object; nil before ``open(_:owner:settings:connectionWindow:)`` and once the session is closed.
    ///
    /// Every call of the library gets it from here, so none meets packed pages.
    var pointer: OpaquePointer? { awake ?? wake() }
    private var awake: OpaquePointer?
    private var asleep: OpaquePointer?
    private var pages: SessionPages?
    /// Looks through received bytes before the library does.
    let gate: HeaderGate
    private let role: Role
    /// The library's memory, which has to live as long as its session.
    private let memory: NGHTTP2Memory
    /// Where the library's frames go during ``produce(into:submit:notify:)``.
    private let frames = FrameBuffer()
    /// The stream that the library spoke of last. Most frames and callbacks that follow are of the same one, and the library's own table costs a
    /// search each time.
    private var recentStream: (id: Int32, object: UnsafeMutableRawPointer?) = (0, nil)
    /// Body bytes received since the connection's window was last given back.
    private var uncreditedBytes = 0
    private var outputIsNoted = false
    /// The library is on the stack: its session must not be freed under it.
    private var isCalled = false
    /// ``close()`` was called from within one of the library's callbacks, and has to be called again after it.
    private(set) var closesAfterCall = false

    init(_ role: Role, memory: NGHTTP2Memory) {
        self.role = role
        self.memory = memory
        // A client begins with the connection preface (RFC 9113, section 3.4), a server with its first frame.
        gate = HeaderGate(prefaceBytes: role == .server ? DetectedProtocol.preface.utf8CodeUnitCount : 0)
    }

    /// Makes the library's session. To be called once.
    /// - Parameters:
    ///   - owner: What callbacks get as their user data, unretained: the session that owns this one.
    ///   - connectionWindow: Bytes that the peer may send before they are taken, on all streams together.
    func open(_ callbacks: NGHTTP2Callbacks, owner: UnsafeMutableRawPointer, settings: [Setting], connectionWindow: Int32) {
        var options: OpaquePointer?
        nghttp2_option_new(&options)
        nghttp2_option_set_no_auto_window_update(options, 1)
        nghttp2_option_set_no_closed_streams(options, 1)
        nghttp2_option_set_no_auto_ping_ack(options, role == .client ? 1 : 0)
        // A server counts resets itself, against the clock that it is given.
        nghttp2_option_set_stream_reset_rate_limit(options, .max, .max)
        nghttp2_option_set_max_continuations(options, HeaderGate.maximumFrames)
        nghttp2_option_set_max_send_header_block_length(options, HTTP2Limits.longestHeaderBlockSent)
        let make = role == .server ? nghttp2_session_server_new3 : nghttp2_session_client_new3
        // Not the property itself: lent to a call, it would be checked for exclusive access at every use.
        var made: OpaquePointer?
        var result: Int32 = 0
        pages = memory.gathering { result = make(&made, callbacks.table, owner, options, memory.functions) }
        awake = made
        nghttp2_option_del(options)
        // It fails only when memory has run out, which ends the process in Swift's own allocations too.
        precondition(result == 0, "libnghttp2 could not make a session: out of memory")
        let entries = settings.map { nghttp2_settings_entry(settings_id: Int32($0.identifier.rawValue), value: $0.value) }
        nghttp2_submit_settings(pointer, Self.noFlags, entries, entries.count)
        nghttp2_session_set_local_window_size(pointer, Self.noFlags, 0, connectionWindow)
    }

    deinit {
        nghttp2_session_del(pointer)
        if let pages { memory.pageSupply.takeBack(pages) }
    }

    /// Gives most of the session's memory back until it is used again.
    func sleep() {
        guard awake != nil, !isCalled else { return }
        asleep = awake.take()
        pages?.pack()
    }

    var isAsleep: Bool { asleep != nil }

    @inline(never)
    private func wake() -> OpaquePointer? {
        pages?.unpack()
        awake = asleep.take()
        return awake
    }

    private static let noFlags = UInt8(NGHTTP2_FLAG_NONE.rawValue)

    // MARK: Streams

    /// The user data of stream `id`: the session's own object for it. nil if there is none.
    func findStream(_ id: Int32) -> UnsafeMutableRawPointer? {
        if id == recentStream.id { return recentStream.object }
        guard let found = nghttp2_session_get_stream_user_data(pointer, id) else { return nil }
        recentStream = (id, found)
        return found
    }

    /// Makes `stream` the user data of stream `id`.
    func attach(_ stream: UnsafeMutableRawPointer, to id: Int32) {
        nghttp2_session_set_stream_user_data(pointer, id, stream)
        recentStream = (id, stream)
    }

    /// To be called before a stream object serves another stream.
    func forgetStream(_ id: Int32) { if id == recentStream.id { recentStream = (0, nil) } }

    func resetStream(_ id: Int32, _ code: UInt32) {
        guard let pointer else { return }
        nghttp2_submit_rst_stream(pointer, Self.noFlags, id, code)
    }

    // MARK: Bytes in

    /// Hands received bytes to the library, which calls back for every frame.
    func receive(_ bytes: UnsafeRawBufferPointer) throws(HTTP2SessionError) {
        guard let pointer else { throw .closed }
        isCalled = true
        defer { isCalled = false }
        try gate.pass(bytes) { (part) throws(HTTP2SessionError) in
            let taken = nghttp2_session_mem_recv(pointer, part.baseAddress?.assumingMemoryBound(to: UInt8.self), part.count)
            guard taken >= 0 else { throw HTTP2SessionError(code: taken) }
        }
        guard uncreditedBytes > 0 else { return }
        // At once: the connection's window limits only what is under way. What is kept is limited by the streams' windows, so that one
        // slow reader does not stop the others.
        nghttp2_session_consume_connection(pointer, uncreditedBytes)
        uncreditedBytes = 0
    }

    /// To be called for the payload of every DATA frame.
    func countBody(_ bytes: Int) { uncreditedBytes += bytes }

    /// Gives `count` received bytes back to the peer's window for `stream`, a quarter of the window at a time. True if there is something to
    /// send for it.
    func credit(_ count: Int, to stream: some SessionStream, window: Int32) -> Bool {
        guard let pointer else { return false }
        stream.state.uncreditedBytes += count
        let uncredited = stream.state.uncreditedBytes
        guard uncredited >= Int(window) / 4 else { return false }
        nghttp2_session_consume_stream(pointer, stream.state.id, uncredited)
        stream.state.uncreditedBytes = 0
        return true
    }

    // MARK: Frames out

    /// True if the connection has to be told that there is something to send: once until frames are produced.
    func noteOutput() -> Bool {
        defer { outputIsNoted = true }
        return !outputIsNoted
    }

    /// Fills `target` with frames; returns how many bytes. Zero means that there is nothing to send now, or, after an error, ever.
    /// - Parameters:
    ///   - submit: Tells the library what the streams have to say.
    ///   - notify: Called when the library has no more frames, or `target` has no more room. True if that may have caused further output.
    func produce(
        into target: UnsafeMutableRawBufferPointer, submit: () -> Void, notify: () -> Bool
    ) throws(HTTP2SessionError) -> Int {
        guard target.count >= FrameBuffer.roomForOneFrame else { return 0 }
        isCalled = true
        defer { isCalled = false }
        return try frames.fill(target) { () throws(HTTP2SessionError) in
            var mayHaveMore = true
            while mayHaveMore, frames.hasRoom {
                outputIsNoted = false
                submit()
                try frames.pull { pointer }
                mayHaveMore = notify()
            }
        }
    }

    /// Writes one DATA frame straight from the stream's output. libnghttp2 asks for it in its send data callback.
    func writeDataFrame(_ header: UnsafePointer<UInt8>, _ count: Int, from output: StreamOutput) -> Int32 {
        guard frames.fits(count) else { return NGHTTP2_ERR_WOULDBLOCK.rawValue }
        guard output.count >= count else { return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE.rawValue }
        frames.put(UnsafeRawBufferPointer(start: header, count: 9))
        if count > 0 { output.removeFirst(count) { frames.put($0) } }
        return 0
    }

    /// The library drops answers while a thousand of them wait to be sent.
    func ping(_ payload: UInt64, isAnswer: Bool = false) {
        let flags = isAnswer ? UInt8(NGHTTP2_FLAG_ACK.rawValue) : Self.noFlags
        guard let pointer else { return }
        withUnsafeBytes(of: payload.bigEndian) { bytes in
            _ = nghttp2_submit_ping(pointer, flags, bytes.baseAddress!.assumingMemoryBound(to: UInt8.self))
        }
    }

    /// GOAWAY with the last stream so far: later ones are ignored, and open ones go on.
    func goAway(_ code: UInt32, debugText: StaticString = "") {
        guard let pointer else { return }
        nghttp2_submit_goaway(
            pointer, Self.noFlags, nghttp2_session_get_last_proc_stream_id(pointer), code, debugText.utf8Start,
            debugText.utf8CodeUnitCount)
    }

    // MARK: The end

    /// Frames, or the rest of one, have been made and not been sent.
    var holdsFrames: Bool { frames.holdsBytes }

    /// Nothing more will be sent or read.
    var isFinished: Bool {
        guard let pointer else { return true }
        return !frames.holdsBytes && nghttp2_session_want_read(pointer) == 0 && nghttp2_session_want_write(pointer) == 0
    }

    /// Frees the library's session. False if that was done before, or if the library is on the stack: see ``closesAfterCall``.
    func close() -> Bool {
        guard let pointer else { return false }
        closesAfterCall = isCalled
        guard !isCalled else { return false }
        awake = nil
        nghttp2_session_del(pointer)
        return true
    }
}

/// A table of libnghttp2's callbacks, made once for servers and once for clients: the library copies it into every session.
///
/// Every callback returns 0 (go on): what is wrong with a stream or the connection is answered with frames.
struct NGHTTP2Callbacks: @unchecked Sendable {
    // Sendable: written during initialization only, and only read by the library.
    let table: OpaquePointer

    /// - Parameter fill: Sets the callbacks.
    init(_ fill: (OpaquePointer) -> Void) {
        var table: OpaquePointer?
        // As with sessions, only for want of memory is there none.
        nghttp2_session_callbacks_new(&table)
        fill(table!)
        self.table = table!
    }
}

extension UnsafeMutableRawPointer {
    /// Lends the object behind libnghttp2's user data, without a retain. A session outlives every call of the library that it makes, and
    /// holds its streams until the library has closed them.
    @inline(__always)
    func lend<Object: AnyObject, R>(_ type: Object.Type, _ body: (Object) -> R) -> R {
        Unmanaged<Object>.fromOpaque(self)._withUnsafeGuaranteedRef(body)
    }
}
