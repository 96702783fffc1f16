import Bytes
import EtcdAPI

/// Prepares a watch stream's move to a new upstream stream while the old one still serves it.
///
/// All watchers are created on the new stream from its current revision. Its events are buffered until the old sources have delivered everything
/// before them. Unlike a failover, this cannot meet a compaction, and if the member refuses the token, the stream stays where it is.
struct WatchHandover {
    struct Watch {
        let clientID: Int64
        var barrier: ProgressRequests.Barrier
        var memberID: Int64 = 0
        /// The first revision after what has been discarded.
        var floor: Int64 = 0
    }

    /// More ends the handover.
    static let mostBufferedBytes = 1 << 20

    private(set) var watches: [Watch] = []
    private(set) var progress = ProgressRequests()
    /// Framed messages that have arrived since the last creation.
    private(set) var buffered: [[UInt8]] = []
    private var bufferedBytes = 0
    private let clusterID: UInt64?
    /// Into `watches`, by the new member's IDs.
    private var indices: [Int64: Int] = [:]
    /// So many of `watches` have been found aligned.
    private var alignedCount = 0

    /// nil if the stream has nothing to move, or cannot move now.
    init?(_ relay: WatchRelay, toMember: inout ByteWriter) {
        guard relay.canMove, !relay.watchers.isEmpty else { return nil }
        clusterID = relay.lastHeader?.clusterId
        for id in relay.watchers.keys.sorted() {
            guard let request = relay.watchers[id]?.request?.create else { return nil }
            watches.append(Watch(clientID: id, barrier: progress.barrier(&toMember)))
            toMember.append(creationOf: request, from: 0)
        }
    }

    var isCreated: Bool { indices.count == watches.count }
    var keptBytes: Int { bufferedBytes + 96 * watches.count }

    /// Takes one framed message of the new member. False if the handover has failed.
    mutating func fromMember(_ message: UnsafeRawBufferPointer) -> Bool {
        guard let summary = try? WatchResponseSummary(message.withoutPrefix), !summary.canceled else { return false }
        if isCreated {
            buffered.append(Array(message))
            bufferedBytes += message.count + 48
            return bufferedBytes <= Self.mostBufferedBytes
        }
        if summary.created {
            let index = indices.count
            guard summary.header.clusterId == clusterID, indices.updateValue(index, forKey: summary.watchID) == nil else {
                return false
            }
            progress.creationWasAnswered()
            watches[index].memberID = summary.watchID
            watches[index].barrier.revision = summary.header.revision
            watches[index].floor = summary.header.revision &+ 1
        } else if summary.isStreamProgress {
            progress.responseArrived()
        } else if let last = summary.revisions?.last, let index = indices[summary.watchID] {
            watches[index].floor = max(watches[index].floor, last &+ 1)
        }
        return !summary.fragment
    }

    /// Whether every watcher has received all that the new stream will not deliver.
    mutating func isAligned(with relay: WatchRelay) -> Bool {
        guard isCreated, relay.canMove else { return false }
        while alignedCount < watches.count {
            let watch = watches[alignedCount]
            if let watcher = relay.watchers[watch.clientID], !watcher.isLive || watcher.next < watch.floor { return false }
            alignedCount += 1
        }
        return true
    }
}
