import Glibc
import Synchronization

/// Gives the space of large removed files back to the file system, a little at a time.
///
/// A removed file loses its name at once. Were all of it freed at once as well, then a file system that tells the disk so (`discard`, a usual
/// mount option of cloud images) would let every sync on that disk wait: some 30 ms for a segment of the log, half a second for a database of
/// 1 GiB. What is left when the process ends is freed then.
public enum SpaceRelease {
    enum Progress: Equatable { case goesOn, isUsed, isDone }

    /// Smaller files are removed as always.
    static let smallestFile = 8 << 20
    /// The disk is busy with so much for a quarter of a millisecond.
    static let step = 512 << 10
    /// While no member suffers from it.
    private static let largeStep: Int = 64 << 20
    /// Between two steps, divided by the number of files, so that what waits does not grow.
    private static let pause: UInt32 = 50_000
    private static let pauseForReaders: UInt32 = 1_000_000
    private static let mostFiles = 64
    /// So many steps in a row that found readers. Some network file systems always say that there are any: their files are freed as usual.
    private static let patience = 30

    private struct State {
        var files: [Int32] = []
        var isRunning = false
        /// Nobody waits for the readers of a removed file.
        var isAwaited = false
        var step: Int = SpaceRelease.step
    }

    private static let state = Mutex(State())

    /// To be called before a file loses its name.
    /// - Returns: a descriptor for ``take(_:)``; nil where there is little to free, or nothing may be.
    static func hold(_ path: String) -> Int32? {
        var status = stat()
        guard lstat(path, &status) == 0, status.st_mode & S_IFMT == S_IFREG, status.st_nlink == 1, status.st_size >= smallestFile
        else { return nil }
        let descriptor = open(path, O_RDWR | O_NOFOLLOW | O_CLOEXEC)
        return descriptor >= 0 ? descriptor : nil
    }

    /// Frees the file behind the descriptor as soon as nobody else uses it, and closes it.
    static func take(_ descriptor: Int32) {
        let isFirst = state.withLock { state in
            guard state.files.count < mostFiles else {
                close(descriptor)
                return false
            }
            state.files.append(descriptor)
            defer { state.isRunning = true }
            return !state.isRunning
        }
        guard isFirst else { return }
        if let thread = DaemonThread.attempt("space-release", run) { return thread.detach() }
        state.withLock { state in
            for file in state.files { close(file) }
            state = State()
        }
    }

    /// Waits until everything is freed that this process has removed, but for files that others read. For commands that would end otherwise.
    public static func finish(slowlyWhile shouldYield: () -> Bool = { true }) {
        state.withLock { $0.isAwaited = true }
        while state.withLock({ $0.isRunning }) {
            usleep(pause)
            let next: Int = shouldYield() ? step : largeStep
            state.withLock { $0.step = next }
        }
        state.withLock { ($0.isAwaited, $0.step) = (false, step) }
    }

    @Sendable private static func run() {
        var inUse = 0
        while true {
            let (next, count) = state.withLock { state in
                if state.files.isEmpty { state.isRunning = false }
                return (state.files.first, UInt32(state.files.count))
            }
            guard let next else { return }
            let progress = free(next, step: state.withLock { $0.step })
            inUse = progress == .isUsed ? inUse + 1 : 0
            let isOver = state.withLock { state in
                // In turn, since one that is read may stay so for long.
                state.files.removeFirst()
                let isOver = progress == .isDone || progress == .isUsed && (state.isAwaited || inUse > patience)
                if !isOver { state.files.append(next) }
                return isOver
            }
            if isOver { close(next) }
            usleep(inUse >= count ? pauseForReaders : pause / count)
        }
    }

    /// One step. A reader of the file, or somebody who has given it another name, keeps all of it.
    static func free(_ descriptor: Int32, step: Int = step) -> Progress {
        var status = stat()
        guard fstat(descriptor, &status) == 0, status.st_nlink == 0, status.st_size > step else { return .isDone }
        // The kernel grants this lease only on a file that is neither open nor mapped elsewhere. Its signal is one that ends no process.
        guard fcntl(descriptor, setLeaseSignal, SIGURG) == 0 else { return .isDone }
        guard fcntl(descriptor, setLease, F_WRLCK) == 0 else { return errno == EAGAIN ? .isUsed : .isDone }
        _ = fcntl(descriptor, setLease, F_UNLCK)
        return ftruncate(descriptor, status.st_size - off_t(step)) == 0 ? .goesOn : .isDone
    }

    /// `F_SETLEASE` and `F_SETSIG` of `<fcntl.h>`, which Swift's import of glibc hides.
    private static let setLease: Int32 = 1024
    private static let setLeaseSignal: Int32 = 10
}
