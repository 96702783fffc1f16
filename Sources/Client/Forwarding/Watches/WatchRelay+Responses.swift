import Bytes
import EtcdAPI

// The responses of a relay's member.
//
// etcd queues responses to creations and cancellations apart from events and progress. Each queue keeps its order, and a watcher's events follow its
// `created`. Nothing else about the order is assumed.
extension WatchRelay {
    /// - Parameter mayRetryToken: Called when the member refuses the token before it has created any watcher. True if another member may accept it.
    public mutating func fromMember(
        _ message: UnsafeRawBufferPointer, mayRetryToken: () -> Bool = { false }, _ output: inout Output
    ) throws(Problem) {
        guard followsRequests || isTranslated else { return output.toClient.append(message) }
        let summary: WatchResponseSummary
        do { summary = try WatchResponseSummary(message.withoutPrefix) } catch {
            throw .outOfStep("malformed watch response: \(error)")
        }
        if summary.created {
            try creationAnswered(summary, message, mayRetryToken, &output)
        } else if summary.isStreamProgress {
            if streamProgressed(summary.header, &output) { output.toClient.append(message) }
        } else if let id = clientIDs[summary.watchID] {
            try ownWatchResponded(id, summary, message, &output)
        } else if summary.canceled, let index = compacted.firstIndex(where: { $0.memberID == summary.watchID }) {
            output.toClient.append(message, summary, as: compacted.remove(at: index).clientID)
        } else if !isTranslated {
            output.toClient.append(message)
        }
        release(&output)
    }

    // MARK: Creations

    private mutating func creationAnswered(
        _ summary: WatchResponseSummary, _ message: UnsafeRawBufferPointer, _ mayRetryToken: () -> Bool, _ output: inout Output
    ) throws(Problem) {
        guard var creation = creations.first else { throw .outOfStep("a watch was created without a request") }
        guard continuesHistory(summary.header) else { throw .otherCluster }
        if summary.canceled, standing != .proven, summary.isRefused(with: .invalidAuthToken), mayRetryToken() {
            throw .tokenRefused
        }
        creations.removeFirst()
        progress.creationWasAnswered()
        if creation.resumes == nil { requestBytes -= creation.request.keptBytes }
        if summary.canceled { return try refused(creation, summary, message, &output) }
        standing = .proven
        creation.barrier.revision = summary.header.revision
        guard let id = creation.resumes else { return try addWatcher(creation, summary, message, &output) }
        watchers[id]?.barrier = creation.barrier
        setSource(id, .own(summary.watchID))
        changes?.append(.advanced(id))
    }

    /// A restore with the same member names keeps the cluster ID. It shows in a member that is behind itself, or behind in revision and term.
    private func continuesHistory(_ header: ResponseHeader) -> Bool {
        guard let lastHeader else { return true }
        guard header.clusterId == lastHeader.clusterId else { return false }
        guard standing == .successor, header.revision < lastHeader.revision else { return true }
        return header.memberId != lastHeader.memberId && header.raftTerm >= lastHeader.raftTerm
    }

    private mutating func refused(
        _ creation: Creation, _ summary: WatchResponseSummary, _ message: UnsafeRawBufferPointer, _ output: inout Output
    ) throws(Problem) {
        guard let id = creation.resumes else {
            // etcd 3.5.1 repeats the ID of the request.
            let repeatsID = isTranslated && summary.watchID != WatchResponseSummary.streamID
            return output.toClient.append(message, summary, as: repeatsID ? creation.request.watchId : summary.watchID)
        }
        if summary.isRefused(with: .invalidAuthToken) || summary.isRefused(with: .authOldRevision) { throw .tokenEnded }
        // The client has had its `created` long ago: for it this watcher ends now.
        forget(id)
        let response = WatchResponse(header: summary.header, watchId: id, canceled: true, cancelReason: summary.cancelReason)
        output.toClient.framed { response.encode(into: &$0) }
    }

    private mutating func addWatcher(
        _ creation: Creation, _ summary: WatchResponseSummary, _ message: UnsafeRawBufferPointer, _ output: inout Output
    ) throws(Problem) {
        let request = creation.request
        guard let id = assignID(request.watchId, created: summary.watchID) else {
            guard isTranslated else { throw .outOfStep("watch \(summary.watchID) was created twice") }
            output.toMember.append(cancellationOf: summary.watchID)
            let refusal = WatchResponse(
                header: summary.header, watchId: WatchResponseSummary.streamID, created: true, canceled: true,
                cancelReason: "mvcc: duplicate watch ID provided on the WatchStream")
            return output.toClient.framed { refusal.encode(into: &$0) }
        }
        if let index = compacted.firstIndex(where: { $0.clientID == id }) {
            output.toMember.append(cancellationOf: compacted.remove(at: index).memberID)
        }
        // "From now" is not before what the client has seen at another member.
        var header = summary.header
        if request.startRevision == 0 { header.revision = max(header.revision, creation.floor?.revision(owedBy: header) ?? 0) }
        let next = request.startRevision > 0 ? request.startRevision : header.revision &+ 1
        let isKept = watchers.count < Self.maximumWatches && requestBytes + request.keptBytes <= Self.maximumRequestBytes
        if isKept { requestBytes += request.keptBytes } else { immovableCount += 1 }
        // Under an ID that the client uses again, etcd may first deliver events of the cancelled watch.
        let earliest = isTranslated || request.watchId == 0 ? request.startRevision : 0
        watchers[id] = Watcher(
            request: isKept ? Request(request) : nil, next: next, afterEvents: next, earliest: earliest,
            barrier: creation.barrier,
            isLive: next > header.revision, isResumed: header != summary.header, startsEarly: header != summary.header)
        setSource(id, .own(summary.watchID))
        changes?.append(.advanced(id))
        note(summary.header)
        guard header != summary.header else { return output.toClient.append(message, summary, as: id) }
        output.toClient.framed { WatchResponse(header: header, watchId: id, created: true).encode(into: &$0) }
    }

    /// nil if the ID is in use.
    private mutating func assignID(_ requested: Int64, created: Int64) -> Int64? {
        var id = isTranslated ? requested : created
        if requested == 0 {
            if isTranslated { id = nextID }
            while isTranslated, watchers[id] != nil { id &+= 1 }
            nextID = id &+ 1
        }
        return watchers[id] == nil ? id : nil
    }

    // MARK: Events

    private mutating func ownWatchResponded(
        _ id: Int64, _ summary: WatchResponseSummary, _ message: UnsafeRawBufferPointer, _ output: inout Output
    ) throws(Problem) {
        guard !summary.canceled else {
            if let watcher = watchers[id], watcher.startsEarly, watcher.request != nil, !watcher.isCancelling,
                summary.compactRevision > 0,
                summary.compactRevision <= watcher.next
            {
                // A lagging member has lost only history that the client does not need.
                return createAgain(id, &output)
            }
            if summary.compactRevision > 0, isTranslated, !hasPassedIDs { compacted.append((id, summary.watchID)) }
            if compacted.count > Self.mostCompacted, let oldest = compacted.popFirst() {
                output.toMember.append(cancellationOf: oldest.memberID)
            }
            forget(id)
            return output.toClient.append(message, summary, as: id)
        }
        if let first = summary.revisions?.first, let earliest = watchers[id]?.earliest, first < earliest {
            throw .outOfStep("watch \(id) received revision \(first), expected \(earliest) or later")
        }
        deliver(to: id, summary, message, &output)
        changes?.append(.advanced(id))
    }

    /// Takes events or a periodic notification, from the watcher's own watch or a shared one. Every etcd release sends these in order.
    mutating func deliver(
        to id: Int64, _ summary: WatchResponseSummary, _ message: UnsafeRawBufferPointer, _ output: inout Output
    ) {
        guard let index = watchers.index(forKey: id) else { return }
        let (next, isResumed) = (watchers.values[index].next, watchers.values[index].isResumed)
        guard let revisions = summary.revisions else {
            // From a member that lags, it would make the client resume too early.
            guard !isResumed || summary.header.revision >= next &- 1 else { return }
            advance(id, to: summary.header)
            note(summary.header, reported: summary.header.revision)
            return output.toClient.append(message, summary, as: id)
        }
        let first = isResumed ? watchers.values[index].afterEvents : revisions.first
        guard revisions.last >= first else { return }
        watchers.values[index].startsEarly = false
        // The next fragment may hold more events of this one's last revision.
        if !summary.fragment {
            watchers.values[index].next = revisions.last &+ 1
            watchers.values[index].afterEvents = revisions.last &+ 1
            watchers.values[index].isLive = true
        }
        setInPieces(id, summary.fragment)
        note(summary.header, reported: revisions.last)
        output.toClient.append(message, summary, as: id, from: first)
    }

    /// Takes the beginning of a response that is too long to buffer. False if the rest has to be discarded.
    mutating func beginLongResponse(_ beginning: UnsafeRawBufferPointer, _ output: inout Output) -> Bool {
        let summary = WatchResponseSummary(beginning: beginning.withoutPrefix)
        let id = clientIDs[summary.watchID]
        guard id != nil || !isTranslated else { return false }
        if let id, let watcher = watchers[id], watcher.isResumed, summary.revisions?.first ?? .max < watcher.afterEvents {
            createAgain(id, &output)
            return false
        }
        if let id { setInPieces(id, true) }
        isInLongResponse = true
        output.toClient.append(beginningOfWatchResponse: beginning, as: id ?? summary.watchID)
        return true
    }

    mutating func endLongResponse(_ output: inout Output) {
        isInLongResponse = false
        askProgress(&output)
        release(&output)
    }

    private mutating func note(_ header: ResponseHeader, reported: Int64 = 0) {
        if header.revision >= lastHeader?.revision ?? 0 { lastHeader = header }
        reportedRevision = max(reportedRevision, reported)
    }

    // MARK: Progress

    /// Returns whether the client is to receive the response.
    private mutating func streamProgressed(_ header: ResponseHeader, _ output: inout Output) -> Bool {
        progress.responseArrived()
        var isValid = header.revision >= reportedRevision
        var covered: [Int64] = []
        for (id, watcher) in watchers {
            if case .own = watcher.source, progress.covers(watcher.barrier, header.revision) {
                covered.append(id)
            } else if watcher.isResumed || progress.clientExpectsCover(watcher.barrier) {
                // Only if a client has created a watcher after its request does it know that the response may not cover it.
                isValid = false
            }
        }
        for id in covered.sorted() {
            advance(id, to: header)
            changes?.append(.advanced(id))
        }
        guard progress.forwards(header, isValid: isValid || !progress.isReliable, &output.toMember) else { return false }
        note(header, reported: header.revision)
        return true
    }

    /// The watcher has received all events up to the header's revision.
    mutating func advance(_ id: Int64, to header: ResponseHeader) {
        note(header)
        guard let index = watchers.index(forKey: id) else { return }
        watchers.values[index].next = max(watchers.values[index].next, header.revision &+ 1)
        watchers.values[index].isLive = true
        guard watchers.values[index].isInPieces else { return }
        // No member reports progress between fragments, so this follows a long response.
        watchers.values[index].afterEvents = watchers.values[index].next
        setInPieces(id, false)
    }
}
