/// The progress of a defragmentation in place. Each step is one ordinary commit, so a crash loses only this value.
///
/// It repacks sparse leaves, shrinks the file by moving its last nodes into the free pages, and erases those that remain.
/// The owner commits something else between two steps, because freed pages are reusable only after both meta pages have moved on.
public struct OnlineDefragmentation: Sendable {
    public enum Status: Sendable {
        case running
        /// A reader still needs pages that have been freed.
        case waitingForReaders
        case finished
        /// It has ended early, because the file could not grow by the smallest step.
        case diskFull
    }

    public enum Goal: Sendable {
        /// Only returns the free pages.
        case shrink
        /// Instead of sparse leaves, it rewrites the nodes that lack checksums, and it erases nothing.
        case seal
        case repack
    }

    private struct Shrinking {
        /// Where gaps may still be widened. It only narrows, so this phase ends under any load.
        var unvisited: Range<PageID> = 0..<PageID.max
        var end: Descent = Descent()
    }

    /// Counts the steps for which a figure has reached no new minimum.
    private struct Descent {
        private var lowest: Int = .max
        private(set) var idleSteps: Int = 0

        mutating func observe(_ value: Int) { (lowest, idleSteps) = (min(lowest, value), value < lowest ? 0 : idleSteps + 1) }
    }

    private enum Phase {
        case repacking
        case shrinking(Shrinking)
        /// The owner's commits release the end of the file.
        case truncating(Descent)
        /// By now, neither a reader nor the older meta page reaches what was deleted before the first step.
        case erasing(from: PageID)
    }

    /// In pages. A step leaves its last leaf partly empty.
    private static let smallestStep: Int = 32
    /// A step moves at most this fraction of the file.
    private static let stepsPerFile: Int = 64
    /// Readers may hold on to the old pages of this many steps.
    private static let stepsAheadOfReaders: Int = 3

    public let goal: Goal
    public private(set) var status: Status = .running
    private var phase: Phase = .repacking
    /// nil if nothing is left to repack.
    private var position: TreePosition?
    /// Pages by which repacking has grown the file since it last shrank.
    private var growth: Int = 0
    /// The transactions of the last steps, oldest first.
    private var recentSteps: [UInt64] = []
    /// Lowered on a nearly full disk.
    private var largestStep: Int = .max
    /// Repacking has failed for lack of space, and has not advanced since.
    private var lacksSpace: Bool = false

    public init(_ goal: Goal) {
        self.goal = goal
        position = goal == .shrink ? nil : TreePosition()
    }

    /// Interrupts the repacking until the free pages have been returned.
    public mutating func shrinkFirst() { if case .repacking = phase { (phase, growth) = (.shrinking(Shrinking()), 0) } }

    /// Takes one step, and returns its disk operations. It waits for the disk after each `burstBytes` that it writes.
    public mutating func advance(_ file: PageFile, maximumPages: Int, burstBytes: Int = .max) throws(PageFileError) -> Int {
        let oldestReader: UInt64 = file.state.withLock { $0.readers.first?.transaction } ?? .max
        let transaction: WriteTransaction = try file.beginWrite()
        defer { transaction.rollback() }
        transaction.writer.optionalBeyond = Int(transaction.limit) * file.pageSize
        transaction.writer.burstBytes = burstBytes
        if recentSteps.isEmpty { record(transaction.base.meta.transaction) }
        status = recentSteps.allSatisfy { oldestReader < $0 } ? .waitingForReaders : .running
        guard status == .running else { return 0 }
        let share: Int = max(Int(transaction.limit) / Self.stepsPerFile, Self.smallestStep)
        let pages: Int = max(min(maximumPages, share, largestStep), Self.smallestStep)
        // Repacked leaves may be longer than the gaps that the old ones leave.
        if position == nil || growth > Self.stepsAheadOfReaders * share { shrinkFirst() }
        var next: OnlineDefragmentation = self
        do throws(PageFileError) {
            if case .erasing(let start) = phase {
                next.erase(from: try transaction.eraseFreePages(from: start, maximumPages: max(maximumPages, Self.smallestStep)))
            }
            try next.prepare(transaction, pages: pages, hasOldReaders: recentSteps.contains { oldestReader < $0 })
            try transaction.commit(truncation: .none)
            self = next
            if goal == .seal, position == nil { file.state.withLock { $0.isSealed = true } }
        } catch {
            guard error.reason == .cannotGrow else { throw error }
            backOff(from: pages)
        }
        let newest: Meta = file.state.withLock { $0.current.meta }
        if newest.transaction == transaction.number { record(newest.transaction) }
        if case .repacking = phase { growth += max(0, Int(newest.highWater) - Int(transaction.limit)) }
        return transaction.diskOperations
    }

    private mutating func record(_ transaction: UInt64) {
        recentSteps = (recentSteps + [transaction]).suffix(Self.stepsAheadOfReaders)
    }

    private mutating func prepare(_ transaction: WriteTransaction, pages: Int, hasOldReaders: Bool) throws(PageFileError) {
        switch phase {
        case .repacking:
            let rewrite: (TreePosition, Int) throws(PageFileError) -> TreePosition? =
                goal == .seal ? transaction.seal : transaction.repack
            if let start = position { position = try rewrite(start, pages) }
            lacksSpace = false
        case .shrinking(let state): try shrink(state, transaction, pages: pages, hasOldReaders: hasOldReaders)
        case .truncating(var size):
            guard !hasOldReaders else { return status = .waitingForReaders }
            size.observe(Int(transaction.limit) + transaction.writer.fileSize)
            if size.idleSteps == 0 { record(transaction.base.meta.transaction) }
            phase = .truncating(size)
            if size.idleSteps >= 3 { erase(from: goal == .repack ? 0 : nil) }
        case .erasing: break
        }
    }

    /// - Parameter page: nil if nothing is left to do.
    private mutating func erase(from page: PageID?) {
        if let page { phase = .erasing(from: page) } else { status = lacksSpace ? .diskFull : .finished }
    }

    private mutating func shrink(_ before: Shrinking, _ transaction: WriteTransaction, pages: Int, hasOldReaders: Bool)
        throws(PageFileError)
    {
        let end: PageID = transaction.freeSpace.usedEnd
        let free: Int = transaction.freeSpace.free.count(0..<end)
        var state: Shrinking = before
        state.unvisited = state.unvisited.clamped(to: 0..<end)
        state.end.observe(Int(end))
        if free > Int(end) / 256, state.end.idleSteps < 3, try transaction.relocateTail(maximumPages: pages) > 0 {
            return phase = .shrinking(state)
        }
        guard !hasOldReaders else { return status = .waitingForReaders }
        // The last node fits into no gap. Widening one may move each page twice, which is not worth a small gain.
        if free > max(Int(end) / 16, Self.smallestStep),
            let vacated = try transaction.widenGap(in: state.unvisited, maximumPages: pages)
        {
            return phase = .shrinking(Shrinking(unvisited: state.unvisited.clamped(to: vacated..<PageID.max)))
        }
        phase = position == nil ? .truncating(Descent()) : .repacking
    }

    /// A step has not fitted on the disk. Smaller ones may, and shrinking first may make space.
    private mutating func backOff(from pages: Int) {
        guard pages <= Self.smallestStep else { return largestStep = pages / 2 }
        if case .repacking = phase, !lacksSpace { shrinkFirst() } else { phase = .truncating(Descent()) }
        lacksSpace = true
    }
}
