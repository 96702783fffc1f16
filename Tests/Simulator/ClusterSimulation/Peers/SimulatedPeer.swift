import Host
import PeerTransport
import Raft

/// The simulator's counterpart of `PeerShell`: it carries out what the real ``PeerLinks`` decides, on simulated sockets.
final class SimulatedPeer {
    private struct Reader {
        let attempt: UInt64
        /// nil while it connects.
        var socket: SimulatedSocket?
        var isReading = false
    }

    private let id: MemberID
    private unowned let transport: SimulatedTransport
    private unowned let host: SimulatedHost
    private let client: SimulatedHTTPClient
    private var links: PeerLinks
    /// By ``StreamKind``.
    private var writers: [(stream: UInt64, socket: SimulatedSocket)?] = [nil, nil]
    private var readers: [Reader?] = [nil, nil]
    private var lastStream: UInt64 = 0
    /// True time of the earliest timer.
    private var wakeAt: Instant?

    init(_ id: MemberID, urls: [PeerURL], isMember: Bool, _ transport: SimulatedTransport) {
        self.id = id
        self.transport = transport
        host = transport.host
        client = SimulatedHTTPClient(transport.host, peer: id)
        links = PeerLinks(id: id, urls: urls, isMember: isMember, limits: host.cluster.options.linkLimits, now: host.now)
    }

    func advance() {
        for kind in StreamKind.allCases {
            links.measure(kind, unsentBytes: writers[kind.rawValue]?.socket.unsentBytes ?? 0, now: host.now)
        }
        perform { links, effects, now in links.advance(to: now, &effects) }
    }

    func update(urls: [PeerURL]) { perform { links, _, now in links.update(urls: urls, now: now) } }

    func stop() {
        perform { links, effects, _ in links.stop(&effects) }
        client.close()
    }

    /// The hot path. Sending only postpones deadlines, so the timer stays as it is.
    func send(_ messages: [Message]) {
        var effects: [LinkEffect] = []
        let now = host.now
        links.send(messages, now: now, &effects)
        carryOut(effects, now: now)
    }

    func snapshotPosted(failure: PeerFailure?) {
        guard let url = links.currentURL else { return }
        perform { links, effects, now in links.snapshotPosted(to: url, failure: failure, now: now, &effects) }
    }

    func receivedPost(_ message: Message) { perform { links, effects, now in links.receivedPost(message, now: now, &effects) } }

    // MARK: Probes

    private var times: LinkTimes {
        get { transport.activity[id]?.times ?? LinkTimes() }
        set { transport.activity[id, default: PeerActivity()].times = newValue }
    }

    /// Sends a routine probe, now and for as long as this is a peer.
    func keepProbing() {
        probe()
        host.after(.seconds(4)) { [weak self] in self?.keepProbing() }
    }

    private func probe() {
        let began = host.now
        client.probe(bytes: 0, timeout: .seconds(5)) { [weak self] failure in
            if let self, failure == nil { times.recordRoutineProbe(host.now - began) }
        }
    }

    func probeLarge(timeout: Instant.Span) {
        guard times.beginProbe(now: host.now) else { return }
        host.cluster.counts.largeProbes += 1
        sendProbe(bytes: LinkTimes.probeBytes, timeout: timeout)
    }

    private func sendProbe(bytes: Int, timeout: Instant.Span) {
        client.probe(bytes: bytes, timeout: timeout) { [weak self] failure in
            if let self, times.endProbe(succeeded: failure == nil, now: host.now) { sendProbe(bytes: 0, timeout: timeout) }
        }
    }

    // MARK: Effects

    /// Sockets never call back synchronously, so this is not re-entered.
    private func perform(_ event: (inout PeerLinks, inout [LinkEffect], Instant) -> Void) {
        var effects: [LinkEffect] = []
        let now = host.now
        event(&links, &effects, now)
        carryOut(effects, now: now)
        rearm()
    }

    private func carryOut(_ effects: [LinkEffect], now: Instant) {
        for effect in effects { carryOut(effect, now: now) }
        write(.message, now: now)
        write(.append, now: now)
    }

    private func carryOut(_ effect: LinkEffect, now: Instant) {
        switch effect {
        case .dial(let kind, let attempt, _): dial(kind, attempt)
        case .hangUp(let kind, let attempt, _):
            if readers[kind.rawValue]?.attempt == attempt { readers[kind.rawValue].take()?.socket?.close() }
        case .closeWriter(let kind, let stream, _):
            if writers[kind.rawValue]?.stream == stream { writers[kind.rawValue].take()?.socket.close() }
        case .heartbeat(let kind, let stream):
            guard let socket = writers[kind.rawValue]?.socket else { return }
            socket.send(.linkHeartbeat)
            links.wrote(kind, stream: stream, isWritable: socket.isWritable, now: now)
        case .post(let message, let number, let url):
            client.post(message, to: url) { [weak self] failure in
                self?.perform { links, effects, now in links.posted(number, failure: failure, now: now, &effects) }
            }
        case .unreachable: transport.report(.unreachable(id))
        case .down:
            host.cluster.counts.downReports += 1
            transport.report(.down(id))
        case .unsent(let proposals):
            host.cluster.counts.unsentProposals += proposals.count
            transport.report(.unsent(proposals))
        case .fenceSupport(let support): transport.activity[id, default: PeerActivity()].fenceSupport = support
        case .dropped(let count): host.cluster.counts.droppedMessages += count
        case .becameActive:
            transport.activity[id, default: PeerActivity()].setActive(since: links.activeSince)
            probe()
        case .becameInactive: transport.activity[id, default: PeerActivity()].setActive(since: nil)
        case .removedFromCluster: transport.report(.removed)
        }
    }

    func rearm() {
        guard let wake = links.nextWake.map({ max(host.member.clock.time(of: $0), host.cluster.now) }) else { return }
        if let wakeAt, wakeAt <= wake { return }
        wakeAt = wake
        host.at(wake) { [weak self] in
            guard let self, wakeAt == wake else { return }
            wakeAt = nil
            advance()
        }
    }

    // MARK: Streams to write to

    /// The peer has requested a stream on this connection.
    func attach(_ kind: StreamKind, _ socket: SimulatedSocket, obeysFence: Bool) {
        lastStream += 1
        let stream = lastStream
        host.cluster.counts.streams += 1
        transport.activity[id, default: PeerActivity()].streamOpened()
        perform { links, effects, now in links.attached(kind, stream: stream, now: now, &effects) }
        writers[kind.rawValue] = (stream, socket)
        if obeysFence, transport.rules == .current {
            perform { links, effects, _ in links.readerObeysFence(stream: stream, &effects) }
        }
        socket.onWritable = { [weak self] in self?.perform { links, _, _ in links.becameWritable(kind, stream: stream) } }
        socket.onClose = { [weak self] in
            self?.writers[kind.rawValue] = nil
            self?.perform { links, effects, now in links.writerLost(kind, stream: stream, reason: "EOF", now: now, &effects) }
        }
    }

    func resetStreams() { for writer in writers { writer?.socket.reset() } }

    private func write(_ kind: StreamKind, now: Instant) {
        guard let socket = writers[kind.rawValue]?.socket else { return }
        while let batch = links.takeWrites(kind, limit: host.cluster.options.socketBufferBytes / 2) {
            for message in batch.messages { socket.send(.message(message)) }
            links.wrote(kind, stream: batch.stream, isWritable: socket.isWritable, now: now)
            links.measure(kind, unsentBytes: socket.unsentBytes, now: now)
        }
    }

    // MARK: Streams to read from

    private func dial(_ kind: StreamKind, _ attempt: UInt64) {
        readers[kind.rawValue] = Reader(attempt: attempt)
        client.connect { [weak self] result in
            guard let self, readers[kind.rawValue]?.attempt == attempt else {
                if case .success(let socket) = result { socket.close() }
                return
            }
            switch result {
            case .failure(let error): readerFailed(kind, PeerFailure(error))
            case .success(let socket):
                readers[kind.rawValue]?.socket = socket
                socket.onData = { [weak self] in self?.read($0, kind, attempt) }
                if kind == .append {
                    socket.onPartialData = { [weak self] in self?.readPartOfAppend(attempt) }
                }
                socket.onClose = { [weak self] in self?.readerFailed(kind, .connection("EOF")) }
                socket.send(.streamRequest(kind, transport.rules))
            }
        }
    }

    private func read(_ payload: PeerPayload, _ kind: StreamKind, _ attempt: UInt64) {
        switch payload {
        case .response(let failure?): readerFailed(kind, failure)
        case .response(nil):
            readers[kind.rawValue]?.isReading = true
            transport.activity[id, default: PeerActivity()].streamOpened()
            perform { links, effects, now in links.dialed(kind, attempt: attempt, now: now, &effects) }
        case .linkHeartbeat: links.read(kind, attempt: attempt, now: host.now)
        case .message(let message):
            // A message that overtakes the response counts as lost.
            guard readers[kind.rawValue]?.isReading == true else { return }
            links.read(kind, attempt: attempt, now: host.now)
            if kind == .append { _ = links.isAppendSlow(isComplete: true, now: host.now) }
            transport.receivedOnStream(message, from: id)
        case .streamRequest, .post, .probe, .probeResponse: break
        }
    }

    private func readPartOfAppend(_ attempt: UInt64) {
        links.read(.append, attempt: attempt, now: host.now)
        if links.isAppendSlow(isComplete: false, now: host.now) { times.partialAppendAt = host.now }
    }

    private func readerFailed(_ kind: StreamKind, _ failure: PeerFailure) {
        guard let reader = readers[kind.rawValue].take() else { return }
        reader.socket?.close()
        perform { links, effects, now in
            if reader.isReading {
                links.readerLost(kind, attempt: reader.attempt, failure: failure, now: now, &effects)
            } else {
                links.dialFailed(kind, attempt: reader.attempt, failure, now: now, &effects)
            }
        }
    }
}
