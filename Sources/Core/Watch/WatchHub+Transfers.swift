import Budget
import Bytes
import MVCC

/// How far a span has been sent to one watcher. It holds no event.
struct Transfer {
    let watcher: Watcher
    let span: EventSpan
    /// Completed even if the output stops being writable.
    let isShort: Bool
    /// The start of the current chunk, and how much of that has been sent.
    var chunkStart: Revision
    var chunkOffset = 0
    /// Bytes of the span that have been sent, and where the current message ends. They are equal between messages.
    var sent = 0
    var messageEnd = 0
    var messageCount = 0

    /// Returns the length of the next message's events, and whether further fragments follow it.
    mutating func nextMessage() -> (length: Int, isFragment: Bool) {
        let isFragment = watcher.fragments && messageCount < span.fragmentEnds.count
        messageEnd = isFragment ? span.fragmentEnds[messageCount] : span.length
        messageCount += 1
        return (messageEnd - sent, isFragment)
    }
}

/// Serves parked watchers, as their streams take output.
extension WatchHub {
    /// Streams take turns, which also keeps fast readers of one response close enough to share its chunks.
    func serveParked() throws(StoreError) {
        var total = 0
        while total < settings.turnWork, let stream = sendQueue.popFirst() {
            var work = 0
            // An output that takes whole responses only must not be left in the middle of one.
            while stream.transfer != nil && stream.streamingOutput == nil || work < settings.turnWork && stream.canProceed {
                if stream.transfer != nil {
                    try continueTransfer(on: stream, work: &work)
                } else if let watcher = stream.parked.first {
                    work += Self.workPerWatcher
                    try serve(watcher, work: &work)
                }
            }
            if stream.reader.request != nil { fetchQueue.add((stream.reader, stream), flow: stream.tenant, cost: 1) }
            if work > 0 { noteActivity(of: stream) }
            total += 1 + work
            stream.lastWork = work
            stream.isInSendQueue = false
            resume(stream)
        }
    }

    private func serve(_ watcher: Watcher, work: inout Int) throws(StoreError) {
        if let span = watcher.span, let view = view(for: span) {
            guard span.isMeasured else { return try span.measure(in: view, watcher.stream.reader, settings, work: &work) }
            watcher.stream.transfer = Transfer(
                watcher: watcher, span: span, isShort: span.length <= settings.shortBytes, chunkStart: span.first)
        } else if viewOrRetained(from: watcher.next) == nil {
            cancelAsCompacted(watcher, at: view.compactRevision)
        } else {
            detach(watcher)
            join(watcher)
        }
    }

    private func view(for span: EventSpan) -> ReadView? {
        span.isReadable(in: view) ? view : retained.first(where: span.isReadable)
    }

    private func chunk(for transfer: Transfer, work: inout Int) throws(StoreError) -> EventChunk? {
        guard let view = view(for: transfer.span) else { return nil }
        let key = ChunkCache.Key(span: transfer.span.number, start: transfer.chunkStart)
        if let chunk = cache.chunk(key) { return chunk }
        let reader: EventReader = transfer.watcher.stream.reader
        guard let chunk = try transfer.span.chunk(from: transfer.chunkStart, in: view, reader, settings, work: &work) else {
            return nil
        }
        cache.insert(chunk, key, budget: transfer.watcher.stream.quota?.account.budget)
        return chunk
    }

    /// Sends one piece.
    private func continueTransfer(on stream: WatchStream, work: inout Int) throws(StoreError) {
        guard var transfer = stream.transfer else { return }
        guard let chunk = try chunk(for: transfer, work: &work) else {
            return stream.reader.isWaiting ? () : failTransfer(on: stream)
        }
        // The last chunk must end where the measured length does, or the client would read a broken message.
        let available = transfer.sent - transfer.chunkOffset + chunk.bytes.count
        guard chunk.next == nil ? available == transfer.span.length : available < transfer.span.length else {
            return failTransfer(on: stream)
        }
        if transfer.sent == transfer.messageEnd {
            let (length, isFragment) = transfer.nextMessage()
            beginResponse(id: transfer.watcher.id)
            response.field(7, isFragment)
            if let output = stream.streamingOutput {
                output.beginResponse(length: response.count + length)
                response.withBytes { output.continueResponse($0) }
            }
        }
        let count = min(settings.pieceBytes, chunk.bytes.count - transfer.chunkOffset, transfer.messageEnd - transfer.sent)
        transfer.sent += count
        chunk.bytes.withUnsafeBytes { bytes in
            let piece = UnsafeRawBufferPointer(rebasing: bytes[transfer.chunkOffset..<transfer.chunkOffset + count])
            write(piece, isLast: transfer.sent == transfer.messageEnd, on: stream)
        }
        work += 1 + Self.work(ofBytes: count)
        transfer.chunkOffset += count
        if transfer.chunkOffset == chunk.bytes.count, let next = chunk.next {
            (transfer.chunkStart, transfer.chunkOffset) = (next, 0)
        }
        stream.transfer = transfer
        if transfer.sent == transfer.span.length { complete(transfer, on: stream) }
    }

    private func write(_ piece: UnsafeRawBufferPointer, isLast: Bool, on stream: WatchStream) {
        if let output = stream.streamingOutput { return output.continueResponse(piece) }
        response.append(piece)
        guard isLast else { return }
        response.withBytes { stream.output.send($0) }
        response.removeAll(keepingAtMost: 2 * settings.shortBytes)
    }

    private func complete(_ transfer: Transfer, on stream: WatchStream) {
        stream.transfer = nil
        eventsSent += transfer.span.count
        for message in takeDeferred(of: stream) { message.withUnsafeBytes { stream.output.send($0) } }
        let watcher = transfer.watcher
        guard !watcher.isEnded else { return discard(watcher) }
        detach(watcher)
        watcher.next = transfer.span.through + 1
        watcher.idleSinceTick = false
        join(watcher)
    }

    /// The rest of the response has been compacted. After half a message the client can only be made to resume, and learns it then.
    private func failTransfer(on stream: WatchStream) {
        guard stream.streamingOutput == nil, let watcher = stream.transfer?.watcher else {
            stream.quota?.account.report(.cancelled, cause: "a watch response that was compacted before it was read")
            return abort(stream, reason: Self.compactedReason)
        }
        stream.transfer = nil
        cancelAsCompacted(watcher, at: view.compactRevision)
    }

    // MARK: Responses to requests

    public static let overflowReason: String = "etcdserver: too many responses wait on the watch stream"

    private static func cost(ofDeferred length: Int) -> Int { length + 64 }

    /// Sends `response`, after the transfer in progress if there is one.
    func sendOrDefer(on stream: WatchStream) {
        guard !stream.isEnded else { return }
        guard stream.transfer != nil else { return response.withBytes { stream.output.send($0) } }
        let cost = Self.cost(ofDeferred: response.count)
        if let account = stream.quota?.account {
            guard account.admits(cost) else {
                account.report(.cancelled, cause: "responses to watch requests")
                return abort(stream, reason: Self.overflowReason)
            }
            account.add(cost)
        }
        stream.deferred.append(response.array())
    }

    func takeDeferred(of stream: WatchStream) -> [[UInt8]] {
        let messages = stream.deferred
        stream.deferred = []
        for message in messages { stream.quota?.account.add(-Self.cost(ofDeferred: message.count)) }
        return messages
    }
}
