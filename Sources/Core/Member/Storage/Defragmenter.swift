import Host
import MVCC
import PageStore

/// Why a requested defragmentation has not finished.
public enum DefragmentationObstacle: Sendable {
    /// It continues in the background.
    case readers
    case diskFull
}

/// Runs one defragmentation at a time, a round with each commit, and responds to the requests that wait for it.
struct Defragmenter {
    /// The first rounds that wait for readers may only have overtaken the publication of the last commit.
    private static let roundsWithoutPause: Int = 3
    /// With their pauses, these outlast ordinary reads.
    private static let roundsUntilResponse: Int = 16

    /// nil while none runs.
    private var progress: OnlineDefragmentation?
    /// False once `progress` has been replaced during a round.
    private var expectsRound: Bool = false
    /// The compaction after which it repacks, or nil if it only shrinks. Later ones are not waited for, since they may never cease.
    private var repacksAfter: Int64?
    private var shrinksFirst: Bool = false
    private var blockedRounds: Int = 0
    private(set) var waiting: [ReplyAddress] = []
    /// Of the last one that has ended.
    private(set) var hasLackedSpace: Bool = false

    var isRunning: Bool { progress != nil }
    var isRepacking: Bool { repacksAfter != nil }
    var isSealing: Bool { progress?.goal == .seal }
    var isRequested: Bool { !waiting.isEmpty }
    var isWaitingForReaders: Bool { blockedRounds >= Self.roundsWithoutPause }

    /// Before the next round, unless writes cause a commit anyway.
    var pause: Instant.Span {
        !isWaitingForReaders ? .seconds(0) : blockedRounds < Self.roundsUntilResponse ? .milliseconds(50) : .seconds(1)
    }

    func isReady(_ store: Store) -> Bool { isRunning && repacksAfter.map(store.isCompacting(to:)) != true }

    mutating func request(_ reply: ReplyAddress, _ store: Store) {
        if waiting.isEmpty { blockedRounds = min(blockedRounds, Self.roundsWithoutPause) }
        waiting.append(reply)
        repack(store)
    }

    /// A running one starts over if a compaction may have thinned out the leaves that it has passed.
    mutating func repack(_ store: Store) {
        guard repacksAfter != store.compactRevision else { return }
        (progress, expectsRound, repacksAfter) = (OnlineDefragmentation(.repack), false, store.compactRevision)
    }

    /// Returns the free pages as soon as possible.
    mutating func shrink() { (progress, shrinksFirst) = (progress ?? OnlineDefragmentation(.shrink), true) }

    /// Adds the checksums that the file lacks. Nothing else may be running.
    mutating func seal() { progress = OnlineDefragmentation(.seal) }

    /// It still returns the pages that sealing has freed.
    mutating func stopSealing() {
        guard isSealing else { return }
        progress = OnlineDefragmentation(.shrink)
        expectsRound = false
    }

    mutating func fileReplaced() {
        if isRunning { (progress, expectsRound) = (OnlineDefragmentation(isRepacking ? .repack : .shrink), false) }
    }

    /// For the commit that starts now.
    mutating func nextRound(_ store: Store, diskOperations: Int, hasWriters: Bool) -> DefragmentationRound? {
        guard var progress, isReady(store), diskOperations > 0 else { return nil }
        if exchange(&shrinksFirst, with: false) { progress.shrinkFirst() }
        expectsRound = true
        return DefragmentationRound(progress, diskOperations: diskOperations, hasWriters: hasWriters)
    }

    func truncation(hasWriters: Bool) -> Truncation {
        guard isRunning else { return .ifWorthwhile }
        return isRequested && !hasWriters ? .complete : .gradual(maximumBytes: 8 << 20)
    }

    /// Returns the responses that are due.
    mutating func roundEnded(_ result: OnlineDefragmentation, _ file: PageFileUsage) -> [(ReplyAddress, MemberAnswer)] {
        guard exchange(&expectsRound, with: false) else { return [] }
        progress = result
        blockedRounds = result.status == .waitingForReaders ? blockedRounds + 1 : 0
        let obstacle: DefragmentationObstacle?
        switch result.status {
        case .running: return []
        case .waitingForReaders:
            guard blockedRounds >= Self.roundsUntilResponse else { return [] }
            obstacle = .readers
        case .finished, .diskFull:
            (progress, repacksAfter, shrinksFirst, hasLackedSpace) = (nil, nil, false, result.status == .diskFull)
            obstacle = hasLackedSpace ? .diskFull : nil
        }
        // A dense file needs no more space, but the pages that readers hold may have deleted values.
        let answer: MemberAnswer =
            file.isDense && obstacle != .readers ? .done : obstacle.map(MemberAnswer.notDefragmented) ?? .done
        return exchange(&waiting, with: []).map { ($0, answer) }
    }
}
