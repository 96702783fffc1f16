import Host
import Raft

extension PeerLinks {
    /// The ways to a peer.
    enum Path: Equatable { case stream(StreamKind), pipeline }

    /// Appends on the stream of their own, so that they hold up nothing else, then the other stream, then requests. Entries
    /// never share the heartbeats' stream, which they would block on a link that loses large packets.
    func path(of message: Message) -> Path {
        if message.kind == .append, writers[StreamKind.append.rawValue].attached != nil { return .stream(.append) }
        if message.kind == .append, !message.entries.isEmpty { return .pipeline }
        if writers[StreamKind.message.rawValue].attached != nil { return .stream(.message) }
        return .pipeline
    }

    /// Puts messages where they will leave. Streams are emptied with ``takeWrites(_:limit:)``.
    public mutating func send(_ messages: [Message], now: Instant, _ effects: inout [LinkEffect]) {
        var dropped = 0
        var unsent: [Message] = []
        for message in messages {
            if ProposalFence(of: message) != nil {
                if !enqueueFenced(message) { unsent.append(message) }
                continue
            }
            let hasRoom =
                switch path(of: message) {
                case .stream(let kind): writers[kind.rawValue].queue.append(message)
                case .pipeline: pipeline.append(message)
                }
            if !hasRoom { dropped += 1 }
        }
        if !unsent.isEmpty { effects.append(.unsent(unsent)) }
        if dropped > 0 { effects += [.dropped(dropped), .unreachable] }
        postNext(&effects)
    }

    // MARK: Streams to write to

    /// The peer opened a stream. One of the same kind before it is closed: the peer has given it up.
    ///
    /// - Parameter stream: the shell's number for it.
    public mutating func attached(_ kind: StreamKind, stream: UInt64, now: Instant, _ effects: inout [LinkEffect]) {
        if let old = writers[kind.rawValue].attached {
            effects.append(.closeWriter(kind, stream: old.stream))
            discardQueue(kind, now: now, &effects)
        }
        writers[kind.rawValue].attached = StreamWriter.Attached(stream: stream, lastWrite: now)
        exit.streamOpened()
        activate(now: now, &effects)
        // It is there again.
        redialSoon(now: now)
    }

    /// Messages for a stream that takes some, of about `limit` bytes; nil when there are none or it takes none.
    public mutating func takeWrites(_ kind: StreamKind, limit: Int) -> (stream: UInt64, messages: [Message])? {
        guard let attached = writers[kind.rawValue].attached, attached.blockedSince == nil else { return nil }
        let messages = writers[kind.rawValue].queue.take(upTo: limit)
        return messages.isEmpty ? nil : (attached.stream, messages)
    }

    /// Something was written; `isWritable` tells whether the stream takes more.
    public mutating func wrote(_ kind: StreamKind, stream: UInt64, isWritable: Bool, now: Instant) {
        guard writers[kind.rawValue].attached?.stream == stream else { return }
        writers[kind.rawValue].attached?.lastWrite = now
        writers[kind.rawValue].attached?.unsentBytes = nil
        if isWritable {
            writers[kind.rawValue].attached?.blockedSince = nil
        } else if writers[kind.rawValue].attached?.blockedSince == nil {
            writers[kind.rawValue].attached?.blockedSince = now
        }
    }

    /// To be called after ``wrote(_:stream:isWritable:now:)`` and before ``advance(to:_:)``. A large entry on a slow link blocks its stream
    /// for longer than the write timeout, and would start over on a new one.
    ///
    /// - Parameter unsentBytes: what the connection still holds. It is evaluated only for a stream that is blocked.
    public mutating func measure(_ kind: StreamKind, unsentBytes: @autoclosure () -> Int, now: Instant) {
        guard let attached = writers[kind.rawValue].attached, attached.blockedSince != nil else { return }
        let bytes: Int = unsentBytes()
        if let before = attached.unsentBytes, bytes < before { writers[kind.rawValue].attached?.blockedSince = now }
        writers[kind.rawValue].attached?.unsentBytes = bytes
    }

    /// The stream takes more again.
    public mutating func becameWritable(_ kind: StreamKind, stream: UInt64) {
        guard writers[kind.rawValue].attached?.stream == stream else { return }
        writers[kind.rawValue].attached?.blockedSince = nil
    }

    /// The connection under a stream that is written to has ended.
    public mutating func writerLost(
        _ kind: StreamKind, stream: UInt64, reason: String, now: Instant, _ effects: inout [LinkEffect]
    ) {
        guard writers[kind.rawValue].attached?.stream == stream else { return }
        writers[kind.rawValue].attached = nil
        discardQueue(kind, now: now, &effects)
        deactivate("failed to write \(kind.title): \(reason)", &effects)
        reportIfDown(&effects)
    }

    /// What waited for a stream goes with it, and what was under way may be lost too.
    private mutating func discardQueue(_ kind: StreamKind, now: Instant, _ effects: inout [LinkEffect]) {
        if kind == .message { endFenceSupport(now: now, &effects) }
        let waiting = writers[kind.rawValue].queue.take(upTo: .max)
        let proposals = waiting.filter { $0.kind == .proposal }
        if !waiting.isEmpty { effects.append(.dropped(waiting.count)) }
        if !proposals.isEmpty { effects.append(.unsent(proposals)) }
        effects.append(.unreachable)
    }

    mutating func advanceWriter(_ kind: StreamKind, to now: Instant, _ effects: inout [LinkEffect]) {
        guard let due = writers[kind.rawValue].nextWake(limits), due <= now, let attached = writers[kind.rawValue].attached else {
            return
        }
        if attached.blockedSince != nil {
            effects.append(.closeWriter(kind, stream: attached.stream, lost: LinkLimits.timedOut))
            writerLost(kind, stream: attached.stream, reason: LinkLimits.timedOut, now: now, &effects)
        } else {
            writers[kind.rawValue].attached?.lastWrite = now
            effects.append(.heartbeat(kind, stream: attached.stream))
        }
    }

    // MARK: Requests

    private mutating func postNext(_ effects: inout [LinkEffect]) {
        while posts.count < limits.pipelineConnections, let url = picker.current, let message = pipeline.take() {
            let number = nextNumber()
            posts.append((number, url, message.kind, message.kind == .proposal ? message : nil))
            effects.append(.post(message, number: number, url: url))
        }
    }

    /// A message sent with a request of its own has arrived, or not.
    public mutating func posted(_ number: UInt64, failure: PeerFailure?, now: Instant, _ effects: inout [LinkEffect]) {
        guard let position = posts.firstIndex(where: { $0.number == number }) else { return }
        let (_, url, kind, proposal) = posts.remove(at: position)
        // A read that was passed on names its origin as the sender, so the refusal may concern another member.
        if kind == .readIndex, failure == .removed { return postNext(&effects) }
        if let failure {
            if let proposal, case .connectionRefused = failure { effects.append(.unsent([proposal])) }
            noteFailure(failure, of: url, "failed to write pipeline", deactivates: beganWhileActive(number), &effects)
            effects.append(.unreachable)
        } else {
            activate(now: now, &effects)
        }
        postNext(&effects)
    }
}
