import Bytes
import EtcdAPI

// How a relay's watchers change their source: to and from a shared watch, after a failure, and by a handover.
extension WatchRelay {
    // MARK: Shared watches

    /// A stream whose client asks for progress keeps its watchers at one member.
    var mayShare: Bool { followsRequests && !isPaused && held.isEmpty && !progress.isUsedByClient }

    /// A progress request waits until no watcher is shared.
    var needsOwnWatches: Bool {
        if case .progressRequest = held.first?.request { sharedCount > 0 } else { false }
    }

    /// Cancels the watcher's own watch, if it can do without. The caller has checked that it misses nothing.
    mutating func share(_ id: Int64, _ output: inout Output) -> Bool {
        guard mayShare, let watcher = watchers[id], case .own(let known) = watcher.source, !watcher.isInPieces,
            !watcher.isCancelling
        else { return false }
        isTranslated = true
        watchers[id]?.isResumed = true
        setSource(id, .shared)
        if sharedCount == 1 { output.toMember.append(cancellationOf: WatchContinuation.announcementID) }
        output.toMember.append(cancellationOf: known)
        return true
    }

    /// Gives a shared watcher a watch of its own again.
    /// - Parameter revision: It has received all events before this.
    mutating func unshare(_ id: Int64, from revision: Int64 = 0, _ output: inout Output) {
        guard let watcher = watchers[id], watcher.source == .shared else { return }
        watchers[id]?.next = max(watcher.next, revision)
        resume(id, &output)
    }

    mutating func unshareAll(_ output: inout Output) { for id in watchers.keys.sorted() { unshare(id, &output) } }

    // MARK: Resuming

    /// Has the member create a watcher that the client knows already, from where it stands.
    private mutating func resume(_ id: Int64, _ output: inout Output) {
        guard let watcher = watchers[id], var request = watcher.request?.create else { return }
        setSource(id, .creating)
        watchers[id]?.isResumed = true
        watchers[id]?.earliest = watcher.next
        watchers[id]?.startsEarly = false
        creations.append(Creation(request: request, resumes: id, barrier: progress.barrier(&output.toMember)))
        if watcher.source == .shared { request.filters.append(WatchContinuation.filter) }
        output.toMember.append(creationOf: request, from: watcher.next)
    }

    /// Replaces a watch that starts too early.
    mutating func createAgain(_ id: Int64, _ output: inout Output) {
        guard let watcher = watchers[id], case .own(let known) = watcher.source, !watcher.isCancelling else { return }
        isTranslated = true
        output.toMember.append(cancellationOf: known)
        resume(id, &output)
    }

    /// The stream has a new upstream stream, after a failure or for the first time.
    public mutating func moveOn(_ output: inout Output) {
        let waiting = creations.filter { $0.resumes == nil }
        leaveMember(for: ProgressRequests(), &output)
        // Nothing is resumed, so the next member may be behind by any amount.
        if watchers.isEmpty {
            lastHeader?.revision = 0
            reportedRevision = 0
        }
        if standing != .first { (standing, isTranslated) = (.successor, true) }
        for id in watchers.keys.sorted() where watchers[id]?.source != .shared { resume(id, &output) }
        if sharedCount > 0 { output.toMember.append(cancellationOf: WatchContinuation.announcementID) }
        for var creation in waiting {
            creation.barrier = progress.barrier(&output.toMember)
            creations.append(creation)
            if isTranslated {
                output.toMember.append(creationOf: creation.request, from: creation.request.startRevision)
            } else {
                hasPassedIDs = hasPassedIDs || creation.request.watchId != 0
                output.toMember.append(.createRequest(creation.request))
            }
        }
        release(&output)
    }

    /// Answers or keeps what the member still owes.
    private mutating func leaveMember(for next: ProgressRequests, _ output: inout Output) {
        for id in watchers.keys.sorted() where watchers[id]?.isCancelling == true { confirmCancellation(id, &output) }
        if exchange(&progress, with: next).isClientWaiting {
            var message = ByteWriter(capacity: 8)
            message.append(.progressRequest(WatchProgressRequest()))
            hold(HeldRequest(.progressRequest(WatchProgressRequest()), message.array(), nil), first: true)
        }
        creations.removeAll()
        clientIDs.removeAll()
        compacted.removeAll()
        hasPassedIDs = false
        isPaused = false
    }

    // MARK: Handovers

    /// - Parameter handover: has just been found aligned.
    mutating func adopt(_ handover: WatchHandover, _ output: inout Output) {
        leaveMember(for: handover.progress, &output)
        (standing, isTranslated) = (.proven, true)
        for successor in handover.watches {
            guard let watcher = watchers[successor.clientID], let start = watcher.request?.create.startRevision else {
                output.toMember.append(cancellationOf: successor.memberID)
                continue
            }
            setSource(successor.clientID, .own(successor.memberID))
            watchers[successor.clientID]?.isResumed = true
            watchers[successor.clientID]?.earliest = 0
            watchers[successor.clientID]?.startsEarly = successor.floor < watcher.next
            watchers[successor.clientID]?.barrier = successor.barrier
            changes?.append(.advanced(successor.clientID))
            // A member reports no progress for a watcher that starts in the future.
            if start > successor.floor { createAgain(successor.clientID, &output) }
        }
        release(&output)
    }
}
