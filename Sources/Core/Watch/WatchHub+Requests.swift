import Bytes
import EtcdAPI
import MVCC

extension WatchHub {
    /// The id in responses that concern no single watcher.
    static let invalidID: Int64 = -1
    static let compactedReason = "etcdserver: mvcc: required revision has been compacted"

    /// Handles one request of a stream; the response to a creation precedes every event of the watcher.
    ///
    /// `refusal`: why the caller may not watch this, checked before. `exceededLimit`: the same for a limit on watchers.
    public func handle(_ request: WatchRequest, on stream: WatchStream, refusal: EtcdError? = nil, exceededLimit: String? = nil) {
        guard !stream.isEnded else { return }
        switch request.requestUnion {
        case .createRequest(let create):
            let reason: String? = refusal?.watchReason ?? exceededLimit.map { statusText(code: "ResourceExhausted", $0) }
            self.create(create, on: stream, refusal: reason)
        case .cancelRequest(let cancel): self.cancel(cancel.watchId, on: stream)
        case .progressRequest:
            if !stream.watchers.isEmpty { stream.progressRequested = true }
            resume(stream)
        case nil: break
        }
    }

    private func create(_ request: WatchCreateRequest, on stream: WatchStream, refusal: String?) {
        let selection = Selection(request)
        if let reason = refusal ?? whyNot(request, selection.range, stream) ?? charge(selection, to: stream) {
            respond(on: stream, id: WatchHub.invalidID, created: true, canceled: true, reason: reason)
            return
        }
        let id = request.watchId == 0 ? nextFreeID(stream) : request.watchId
        let start = request.startRevision == 0 ? newestRevision + 1 : request.startRevision
        let watcher = Watcher(id: id, request: request, selection: selection, next: start, stream: stream)
        stream.watchers[id] = watcher
        if watcher.wantsProgress { stream.notifiedIDs.insert(id) }
        stream.watcherBytes += Watcher.cost(of: selection)
        // Ended watchers are charged to nobody, so they must leave faster than new ones come.
        removeEnded(atMost: 2)
        watcherCount += 1
        join(watcher)
        respond(on: stream, id: id, created: true)
        // Retained views are only for watchers that are older than the compaction.
        if start < view.compactRevision, !retained.isEmpty, !stream.isEnded, !request.filters.contains(WatchContinuation.filter) {
            cancelAsCompacted(watcher, at: view.compactRevision)
        }
    }

    private func whyNot(_ request: WatchCreateRequest, _ range: KeyRange, _ stream: WatchStream) -> String? {
        if request.startRevision < 0 { return Self.compactedReason }
        if case .before(let end) = range.end, range.first.withUnsafeBytes({ compareBytes($0, end) }) >= 0 {
            return "mvcc: watcher range is empty"
        }
        if request.watchId != 0, stream.watchers[request.watchId] != nil {
            return "mvcc: duplicate watch ID provided on the WatchStream"
        }
        return nil
    }

    /// Returns the reason if the connection may not hold another watcher.
    private func charge(_ selection: Selection, to stream: WatchStream) -> String? {
        stream.quota?.reserve(Watcher.cost(of: selection), for: "watchers").map { statusText(code: "ResourceExhausted", $0) }
    }

    private func nextFreeID(_ stream: WatchStream) -> Int64 {
        while stream.watchers[stream.nextID] != nil { stream.nextID += 1 }
        defer { stream.nextID += 1 }
        return stream.nextID
    }

    private func cancel(_ id: Int64, on stream: WatchStream) {
        if id == WatchContinuation.announcementID { streamsExpectingContinuations.insert(stream.number) }
        guard let watcher = stream.watchers[id] else { return }
        forget(watcher)
        respond(on: stream, id: id, canceled: true)
    }

    /// Ends the watchers of a stream for which `refusal`, called with key and range end, has a reason.
    public func cancelWatchers(of stream: WatchStream, where refusal: (_ key: [UInt8], _ rangeEnd: [UInt8]) -> EtcdError?) {
        let refused = stream.watchers.values.compactMap { watcher in
            refusal(watcher.selection.range.first, watcher.selection.range.rangeEnd).map { (watcher, $0) }
        }
        for (watcher, reason) in refused.sorted(by: { $0.0.id < $1.0.id }) where !stream.isEnded {
            forget(watcher)
            respond(on: stream, id: watcher.id, canceled: true, reason: reason.watchReason)
        }
    }

    func cancelAsCompacted(_ watcher: Watcher, at compactRevision: Int64) {
        forget(watcher)
        // etcd sends no revision here.
        respond(on: watcher.stream, id: watcher.id, revision: 0, canceled: true, compactRevision: compactRevision)
    }

    /// Called at the progress interval: notifies the watchers that asked for it and were sent nothing since the last tick.
    ///
    /// A watcher whose start is in the future is not synced. Sent a revision before its start, a client would resume there.
    public func progressTick() {
        let notified: [WatchStream] = streams.values.filter { !$0.notifiedIDs.isEmpty }.sorted { $0.number < $1.number }
        for stream in notified where stream.output.isWritable {
            // A round that is not complete goes on, or a slow client would hear only of its first watchers.
            if stream.dueNotifications.isEmpty {
                stream.dueNotifications = stream.notifiedIDs.sorted()[...]
            }
            sendNotifications(on: stream)
        }
    }

    private func sendNotifications(on stream: WatchStream) {
        while stream.canNotify {
            guard let watcher = stream.watchers[stream.dueNotifications.removeFirst()], watcher.wantsProgress else { continue }
            if watcher.idleSinceTick, watcher.cohort === synced, isUpToDate { respond(on: stream, id: watcher.id) }
            watcher.idleSinceTick = true
        }
        // An empty slice would keep its buffer.
        if stream.dueNotifications.isEmpty { stream.dueNotifications = [] }
    }

    /// A stream's progress request is answered once all its watchers have been sent everything up to the revision in the response.
    func answerProgressRequests() {
        while isUpToDate, let stream = progressQueue.popFirst() {
            stream.isInProgressQueue = false
            sendNotifications(on: stream)
            guard stream.canReportProgress else { continue }
            stream.progressRequested = false
            if !stream.watchers.isEmpty { respond(on: stream, id: WatchHub.invalidID) }
        }
    }

    private func respond(
        on stream: WatchStream, id: Int64, revision: Int64? = nil, created: Bool = false, canceled: Bool = false,
        compactRevision: Int64 = 0, reason: String = ""
    ) {
        beginResponse(id: id, revision: revision)
        response.field(3, created)
        response.field(4, canceled)
        response.field(5, compactRevision)
        response.field(6, reason)
        sendOrDefer(on: stream)
    }

    /// Starts `response` anew, with the header and the watch id.
    func beginResponse(id: Int64, revision: Int64? = nil) {
        response.removeAll(keepingAtMost: 2 * settings.shortBytes)
        header.revision = revision ?? newestRevision
        response.message(1) { header.encode(into: &$0) }
        response.field(2, id)
    }
}

/// etcd gives the reason for a refused watcher as Go prints a gRPC status.
private func statusText(code: String, _ message: String) -> String { "rpc error: code = \(code) desc = \(message)" }

extension EtcdError {
    fileprivate var watchReason: String { statusText(code: code.goName, message) }
}
