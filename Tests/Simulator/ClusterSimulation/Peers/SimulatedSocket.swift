import Host
import PeerTransport
import Raft

/// What members send each other over a connection.
enum PeerPayload {
    /// `GET /raft/stream/KIND/ID`.
    case streamRequest(StreamKind, PeerRules)
    /// `POST /raft`.
    case post(Message)
    /// `GET /raft/probing`.
    case probe(bytes: Int)
    case probeResponse(bytes: Int)
    /// The response to the other requests; nil for success.
    case response(PeerFailure?)
    /// On a stream.
    case message(Message)
    case linkHeartbeat

    /// What it counts against the stream's buffer.
    var bufferedBytes: Int { if case .message(let message) = self { message.approximateSize } else { 0 } }

    var wireBytes: Int {
        switch self {
        case .post(let message), .message(let message): message.approximateSize
        case .probe(let bytes), .probeResponse(let bytes): bytes
        case .streamRequest, .response, .linkHeartbeat: 0
        }
    }
}

/// One end of a TCP connection between two members.
///
/// Handshakes, requests, responses and closes are retransmitted until they arrive. Raft messages on a stream are not: the network
/// may lose, duplicate and reorder each one, which is harsher than TCP.
final class SimulatedSocket {
    /// Linux's shortest retransmission timeout.
    private static let retransmission = Instant.Span.milliseconds(200)
    private static let largestPacket = 1400

    fileprivate unowned let cluster: SimulatedCluster
    private unowned let local: SimulatedMember
    unowned let remote: SimulatedMember
    /// Both nil once this end is closed.
    private weak var host: SimulatedHost?
    private var otherEnd: SimulatedSocket?
    private(set) var isOpen = true
    /// This end made the connection.
    private(set) var isOutgoing: Bool = false
    /// Written here and not read at the other end yet.
    private var unreadBytes = 0
    /// What has arrived of a payload that is not complete yet.
    private var partialBytes = 0
    /// A large payload that is retransmitted in vain, and all behind it.
    private var blocked: [PeerPayload] = []
    private var pacing = SocketPacing()

    var onConnect: (() -> Void)?
    var onData: ((PeerPayload) -> Void)?
    var onWritable: (() -> Void)?
    /// Bytes of a payload have arrived, but not all.
    var onPartialData: (() -> Void)?
    /// The connection was refused, closed by the other end, or reset.
    var onClose: (() -> Void)?

    private init(_ host: SimulatedHost, remote: SimulatedMember) {
        self.host = host
        self.remote = remote
        cluster = host.cluster
        local = host.member
        host.add(self)
    }

    /// Begins to connect; `onConnect` or `onClose` follows, unless the other machine is silent or unreachable.
    convenience init(connecting host: SimulatedHost, to remote: SimulatedMember) {
        self.init(host, remote: remote)
        isOutgoing = true
        transmit(.open, to: nil)
    }

    var isConnected: Bool { otherEnd != nil }
    var isWritable: Bool { unreadBytes < cluster.options.socketBufferBytes }
    var unsentBytes: Int { unreadBytes - partialBytes }

    func send(_ payload: PeerPayload) {
        guard otherEnd != nil else { return }
        unreadBytes += payload.bufferedBytes
        blocked.append(payload)
        if blocked.count == 1 { sendUnblocked() }
    }

    private func sendUnblocked() {
        while let payload = blocked.first, let otherEnd {
            let isNarrow = cluster.network.dropsLargePackets(on: VirtualNetwork.Link(from: local.id, to: remote.id))
            guard payload.wireBytes <= Self.largestPacket || !isNarrow else {
                return cluster.schedule(after: Self.retransmission) { [self] in sendUnblocked() }
            }
            blocked.removeFirst()
            guard let times = pacing.send(bytes: payload.wireBytes, from: local.id, cluster.network, now: cluster.now) else {
                transmit(.data(payload), to: otherEnd)
                continue
            }
            for time in times.partial {
                cluster.schedule(at: time) { [self] in
                    partialBytes += payload.bufferedBytes / (times.partial.count + 1)
                    otherEnd.onPartialData?()
                }
            }
            cluster.schedule(at: times.whole) { [self] in if isOpen { transmit(.data(payload), to: otherEnd) } }
        }
    }

    /// Only the other end is notified.
    func close() {
        if let otherEnd { transmit(.close, to: otherEnd) }
        discard()
    }

    /// The connection breaks, and both ends are notified.
    func reset() {
        host?.whenRunning { [self] in
            let notify = onClose
            close()
            notify?()
        }
    }

    /// This end disappears without notice.
    func discard() {
        isOpen = false
        host?.remove(self)
        (host, otherEnd) = (nil, nil)
        (onConnect, onData, onWritable, onClose) = (nil, nil, nil, nil)
        onPartialData = nil
    }

    // MARK: The wire

    private func transmit(_ kind: Segment.Kind, to destination: SimulatedSocket?) {
        Segment(kind: kind, from: local, to: remote, source: self, destination: destination).transmit()
    }

    fileprivate func lost(_ segment: Segment) {
        switch segment.kind {
        case .data(.linkHeartbeat): break
        case .data(.message(let message)):
            cluster.counts.lostMessages += 1
            release(message.approximateSize)
        case .open, .accept, .close, .data:
            cluster.schedule(after: Self.retransmission) { [self] in
                let isNeeded = if case .close = segment.kind { segment.destination?.isOpen == true } else { isOpen }
                if isNeeded { segment.transmit() }
            }
        }
    }

    private func release(_ bytes: Int) {
        guard bytes > 0 else { return }
        let wasWritable = isWritable
        // A duplicate is released twice.
        unreadBytes = max(0, unreadBytes - bytes)
        partialBytes = 0
        if !wasWritable, isWritable { host?.after(Instant.Span(nanoseconds: 0)) { [self] in onWritable?() } }
    }

    /// The kernel accepts a connection even for a process that is paused.
    fileprivate static func accept(_ segment: Segment) {
        let isRejected = segment.source.cluster.network.rejects(segment.from.id, segment.to.id)
        guard !isRejected, let transport = segment.to.process?.transport else { return segment.refuse() }
        let socket = SimulatedSocket(transport.host, remote: segment.from)
        socket.otherEnd = segment.source
        transport.serve(socket)
        socket.transmit(.accept, to: segment.source)
    }

    fileprivate func receive(_ segment: Segment) {
        guard let host else { return segment.refuse() }
        if case .accept = segment.kind { otherEnd = segment.source }
        host.whenRunning { [self] in
            switch segment.kind {
            case .open: break
            case .accept: onConnect?()
            case .data(let payload):
                segment.source.release(payload.bufferedBytes)
                onData?(payload)
            case .close:
                let notify = onClose
                discard()
                notify?()
            }
        }
    }
}

/// One transmission between the ends of a connection.
struct Segment {
    enum Kind {
        case open
        case accept
        case data(PeerPayload)
        /// FIN or RST.
        case close
    }

    let kind: Kind
    fileprivate unowned let from: SimulatedMember
    fileprivate unowned let to: SimulatedMember
    /// For a refusal, the socket that is refused.
    fileprivate let source: SimulatedSocket
    /// nil for `open`, which goes to the listener.
    fileprivate let destination: SimulatedSocket?

    fileprivate func transmit() {
        if !source.cluster.transmit(Parcel(from: from.id, to: to.id, content: .segment(self))) { source.lost(self) }
    }

    func arrive() {
        guard !to.isSilent else { return source.lost(self) }
        if let destination { destination.receive(self) } else { SimulatedSocket.accept(self) }
    }

    /// No socket takes the segment, so its sender gets a reset.
    fileprivate func refuse() {
        if case .close = kind { return }
        guard source.isOpen else { return }
        Segment(kind: .close, from: to, to: from, source: source, destination: source).transmit()
    }
}
