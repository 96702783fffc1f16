/// Decides from one member's WAL syncs whether a full backup yields to it.
///
/// The mean duration of syncs while the backup yields is the baseline. Full speed continues as long as it does not raise that mean by
/// more than a quarter, and is otherwise tried again after a pause, which is shorter the longer it had gone well.
struct YieldPolicy {
    /// Totals since the member's start.
    struct Syncs {
        let count: Double
        /// nil if only the number of writes is known.
        let seconds: Double?
    }

    private static let tolerance: Double = 1.25
    private static let longestPause: Int = 32

    private var previous: Syncs?
    private var baseline: Double?
    /// Both in samples. A pause comes first, so that trials of full speed meet under 1 % of the writes even in a short backup.
    private var pause: Int = longestPause
    private var pauseLeft: Int = longestPause

    /// - Parameter wasYielding: since the previous sample, for this member or another.
    mutating func shouldYield(after syncs: Syncs, wasYielding: Bool) -> Bool {
        guard let before = exchange(&previous, with: syncs), syncs.count >= before.count else { return true }
        guard syncs.count > before.count else { return false }
        guard let seconds = syncs.seconds, let secondsBefore = before.seconds else { return true }
        let mean: Double = (seconds - secondsBefore) / (syncs.count - before.count)
        if wasYielding {
            baseline = ((baseline ?? mean) + mean) / 2
            pauseLeft = max(0, pauseLeft - 1)
            return pauseLeft > 0
        }
        guard let baseline else { return true }
        pause = mean > baseline * Self.tolerance ? min(max(2, 4 * pause), Self.longestPause) : pause / 2
        pauseLeft = mean > baseline * Self.tolerance ? pause : 0
        return pauseLeft > 0
    }
}
