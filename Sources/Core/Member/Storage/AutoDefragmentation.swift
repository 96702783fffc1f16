import Host
import Raft
import Records

/// Decides when a member defragments by itself: after more than half of a large page file has been free for a while.
///
/// Members take turns without a leader or a common clock. A member claims the turn first and then queries the others, so of two that
/// claim at once, at least one sees the other's claim and retries. A member that does not respond holds no claim.
struct AutoDefragmentation {
    struct File {
        let size: Int64
        let inUse: Int64
        let isDefragmenting: Bool
    }

    private enum State {
        case dense
        case waiting(until: Instant)
        case claiming(outstanding: Int, isContested: Bool)
        case running(since: Instant, size: Int64)
    }

    /// Between two rounds that wait for readers, unless writes cause a commit anyway.
    static let pause: Instant.Span = .milliseconds(50)

    private let id: MemberID
    private let delay: Instant.Span?
    private let smallestFile: Int64
    private var state: State = .dense

    init(_ settings: MemberSettings) {
        (id, delay, smallestFile) = (settings.memberID, settings.autoDefragmentationDelay, settings.smallestDefragmentedFile)
    }

    var nextWake: Instant? { if case .waiting(let time) = state { time } else { nil } }
    var isClaiming: Bool { if case .claiming = state { true } else { false } }

    /// Returns true if the defragmentation is to start now.
    mutating func advance(_ file: File, members: @autoclosure () -> [MemberRecord], now: Instant, _ output: inout TurnOutput)
        -> Bool
    {
        guard let delay else { return false }
        let isSparse: Bool = file.size >= smallestFile && file.inUse < file.size / 2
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
        case .claiming(outstanding: 0, isContested: false):
            state = .running(since: now, size: file.size)
            output.events.append(.defragmentationBegan(size: file.size, inUse: file.inUse))
            return true
        case .running(let since, let size) where !file.isDefragmenting:
            output.events.append(
                .defragmentationEnded(size: file.size, freed: max(0, size - file.size), took: now - since, isRetried: isSparse))
            // A backup may hold the old pages. After the whole delay, the next one might again.
            state = .waiting(until: now + max(Instant.Span(nanoseconds: delay.nanoseconds / 4), .seconds(30)))
            if !isSparse { state = .dense }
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
