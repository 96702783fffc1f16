import Host
import MVCC
import Raft
import Records

/// Decides when a member defragments by itself: after more than half of a large page file has been wasted for a while, and at once
/// if wasted space brings the file near its quota. The same mechanism adds checksums to a file that lacks some.
///
/// In the first case, members take turns without a leader or a common clock. A member claims the turn first and then queries the others, so of two that
/// claim at once, at least one sees the other's claim and retries. A member that does not respond holds no claim.
struct AutoDefragmentation {
    private enum State {
        case dense
        case waiting(until: Instant)
        case claiming(outstanding: Int, isContested: Bool)
        case running(since: Instant, size: Int64, seals: Bool)
    }

    private let id: MemberID
    private let delay: Instant.Span?
    private let smallestFile: Int64
    private let quota: Int64
    private var state: State = .dense
    /// The part of ``PageFileUsage/slack`` that the last repacking could not free.
    private var lastingSlack: Int64 = 0
    private var wasRepacking: Bool = false
    private var lastSize: Int64
    /// After a run that found the disk full.
    private var retryAt: Instant = Instant(nanoseconds: 0)

    init(_ settings: MemberSettings) {
        (id, delay, smallestFile) = (settings.memberID, settings.autoDefragmentationDelay, settings.smallestDefragmentedFile)
        quota = settings.quota ?? .max
        lastSize = quota
    }

    var nextWake: Instant? { if case .waiting(let time) = state { time } else { nil } }
    var isClaiming: Bool { if case .claiming = state { true } else { false } }

    /// Starts `defragmenter` when that is due. `holdsWrites`: see ``FileSizeLimit``.
    /// - Parameter isVerified: the data has been compared with the other members', so new checksums will not hide damage.
    mutating func advance(
        _ defragmenter: inout Defragmenter, _ file: PageFileUsage, _ store: Store, holdsWrites: Bool, isVerified: Bool,
        members: @autoclosure () -> [MemberRecord], now: Instant, _ output: inout TurnOutput
    ) {
        let wasRunning: Bool = defragmenter.isRunning
        if !wasRunning { noteEnd(file, isSealed: store.isSealed, lackedSpace: defragmenter.hasLackedSpace, now: now, &output) }
        let slack: Int64 = max(0, file.slack - lastingSlack)
        let hasGrown: Bool = file.size > exchange(&lastSize, with: file.size)
        guard now >= retryAt else { return }
        // Free pages are no reason to shrink for as long as writes can use them.
        let threshold: Int64 = delay == nil || wasRunning ? quota : quota / 10 * 9
        if hasGrown || holdsWrites, file.size > threshold, file.free >= quota / 10 { defragmenter.shrink() }
        if let delay, !wasRunning {
            let isNearQuota: Bool = file.inUse >= quota / 5 * 4 && slack >= quota / 20 && !store.isCompacting
            let isSparse: Bool = file.onDisk >= smallestFile && file.inUse - slack < file.onDisk / 2
            if isNearQuota || hasTurn(isSparse: isSparse, after: delay, members, now: now, &output) { defragmenter.repack(store) }
        }
        // Checksums take space, and must not be what exhausts the quota.
        if isVerified, !defragmenter.isRunning, file.inUse < quota / 20 * 17, !store.isSealed { defragmenter.seal() }
        if file.inUse >= quota / 10 * 9 { defragmenter.stopSealing() }
        wasRepacking = defragmenter.isRepacking
        guard defragmenter.isRunning, !wasRunning else { return }
        state = .running(since: now, size: file.onDisk, seals: defragmenter.isSealing)
        output.events.append(defragmenter.isSealing ? .sealingBegan : .defragmentationBegan(size: file.onDisk, inUse: file.inUse))
    }

    private mutating func noteEnd(
        _ file: PageFileUsage, isSealed: Bool, lackedSpace: Bool, now: Instant, _ output: inout TurnOutput
    ) {
        lastingSlack = exchange(&wasRepacking, with: false) && !lackedSpace ? file.slack : min(lastingSlack, file.slack)
        guard case .running(let since, let size, let seals) = state else { return }
        output.events.append(
            seals && isSealed
                ? .sealingEnded(took: now - since)
                : .defragmentationEnded(
                    size: file.onDisk, freed: max(0, size - file.onDisk), took: now - since, lackedSpace: lackedSpace))
        if lackedSpace { retryAt = now + .seconds(30) }
        state = lackedSpace && delay != nil ? .waiting(until: retryAt) : .dense
    }

    private mutating func hasTurn(
        isSparse: Bool, after delay: Instant.Span, _ members: () -> [MemberRecord], now: Instant, _ output: inout TurnOutput
    ) -> Bool {
        if isSparse, let nextWake, nextWake <= now {
            let others: [MemberRecord] = members().filter { $0.id != id }
            for other in others { output.call(.defragmentationTurn(other), for: .defragmentation) }
            state = .claiming(outstanding: others.count, isContested: false)
        }
        switch state {
        case .dense where isSparse: state = .waiting(until: now + delay)
        case .waiting where !isSparse: state = .dense
        case .claiming(outstanding: 0, isContested: true):
            // Different pauses resolve a tie.
            state = .waiting(until: now + .seconds(Int64(1 + members().count { $0.id < id })))
        case .claiming(outstanding: 0, isContested: false): return true
        default: break
        }
        return false
    }

    mutating func handle(_ answer: MemberAnswer) {
        guard case .claiming(let outstanding, var isContested) = state else { return }
        if case .deferred(.turn) = answer { isContested = true }
        state = .claiming(outstanding: outstanding - 1, isContested: isContested)
    }
}
