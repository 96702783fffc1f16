import Daemon
import Host
import LinuxHost
import MVCC
import Member
import PageStore
import Synchronization

/// The thread that commits to the page file, so that its two syncs a transaction hold nobody up.
final class PageThread: Sendable {
    private enum Item {
        case commit(CommitGroup)
        case install(SnapshotInstallation)
    }

    private struct Work {
        var items: [Item] = []
        var isStopping = false
        var isStalled = false
    }

    /// What comes of the work, told on this thread.
    struct Outcomes {
        let committed: (PageCommit) -> Void
        let installed: (InstalledSnapshot) -> Void
        /// What a look at the data directory found missing, or nil.
        let looked: (_ lostPath: String?) -> Void
        let failed: (any Error) -> Void
    }

    private let work = Mutex(Work())
    private let signal = WakeSignal()
    /// Since when the present commit has been under way.
    let commits = WorkProgress()
    let pulse = LoopPulse("page thread")

    /// From the member thread.
    func commit(_ group: CommitGroup) { add(.commit(group)) }

    /// From the member thread: after the commits handed over before, a leader's database takes the file's place.
    func install(_ snapshot: SnapshotInstallation) { add(.install(snapshot)) }

    private func add(_ item: Item) {
        work.withLock { $0.items.append(item) }
        signal.wake()
    }

    /// Pages that have been read stay mapped, and count as the process's memory, until they are let go. Mapping what is still needed again
    /// costs a fault for 64 KiB of it.
    private static let mappingParts = 8
    /// Between two such parts, and two looks at the data directory.
    private static let pause = Instant.Span.seconds(1)

    func nudge() { signal.wake() }
    func stallForTest() { work.withLock { $0.isStalled = true } }

    func stop() {
        work.withLock { $0.isStopping = true }
        signal.wake()
    }

    /// Runs until stopped, and carries out what is left then.
    func run(_ first: PageCommitter, _ opening: StateMachineOpening, _ watch: DirectoryWatch, _ outcomes: Outcomes) {
        var committer = first
        var watch = watch
        var part = 0
        var pauseEnd = SystemClock.now()
        // The start has read all of the file.
        committer.file.letGo(part: 0, of: 1)
        while true {
            pulse.beat()
            if work.withLock({ $0.isStalled }) { TestHooks.stallForever() }
            let (items, isStopping) = work.withLock { state in
                defer { state.items = [] }
                return (state.items, state.isStopping)
            }
            for item in items {
                pulse.beat()
                do {
                    try carryOut(item, &committer, &watch, opening, outcomes)
                } catch {
                    return outcomes.failed(error)
                }
            }
            if SystemClock.now() >= pauseEnd {
                committer.file.letGo(part: part, of: PageThread.mappingParts)
                part = (part + 1) % PageThread.mappingParts
                outcomes.looked(watch.lostPath())
                pauseEnd = SystemClock.now() + PageThread.pause
            }
            if items.isEmpty {
                if isStopping { return }
                signal.wait(pauseEnd - SystemClock.now())
            }
        }
    }

    private func carryOut(
        _ item: Item, _ committer: inout PageCommitter, _ watch: inout DirectoryWatch, _ opening: StateMachineOpening,
        _ outcomes: Outcomes
    ) throws {
        switch item {
        case .commit(let group):
            commits.began(SystemClock.now())
            defer { commits.ended() }
            let cpuBefore: Instant = SystemClock.threadCPUTime()
            var commit: PageCommit = try committer.commit(group)
            commit.cpuTime = SystemClock.threadCPUTime() - cpuBefore
            outcomes.committed(commit)
        case .install(let snapshot):
            // Its length says nothing about the disk, so it is no stall.
            let installed = try snapshot.carryOut(opening) { [pulse] _ in pulse.beat() }
            committer = PageCommitter(installed.pageFile)
            watch.pageFileWasReplaced()
            outcomes.installed(installed)
        }
    }
}
