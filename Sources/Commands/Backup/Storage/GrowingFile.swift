import Glibc
import Host

/// A new file that is written from beginning to end. Its bytes go to the disk while more of them come: left to the end, all of them together
/// would hold up whoever else syncs to that disk, and a member does so with every put.
struct GrowingFile {
    enum Manner {
        /// As fast as the disk takes it.
        case fast
        /// A little at a time, for what must not be late.
        case inSteps
        /// A little at a time, with rests between, so that a put seldom finds the disk at work.
        case givingWay

        /// Bytes that are awaited together. A sync that comes meanwhile waits for as long as they take.
        fileprivate var portion: Int { self == .fast ? 1 << 20 : 64 << 10 }
    }

    let path: String
    private let file: any DiskFile
    private let manner: Manner
    private(set) var size = 0
    /// What is on the disk already.
    private var settled = 0
    private var lastRest = ContinuousClock().now

    init(_ path: String, on disk: any Disk, _ manner: Manner = .fast) throws(CommandFailure) {
        self.path = path
        self.manner = manner
        do throws(DiskError) {
            file = try disk.open(path, .readWriteCreating(permissions: 0o600))
            try file.setSize(0)
        } catch { throw CommandFailure(storage: error) }
    }

    mutating func append(_ bytes: UnsafeRawBufferPointer) throws(CommandFailure) {
        do throws(DiskError) {
            try file.write(bytes, at: size)
            size += bytes.count
            while size - settled >= manner.portion {
                try file.writeBack(settled..<settled + manner.portion, waits: true)
                settled += manner.portion
                if manner == .givingWay { rest() }
            }
        } catch { throw CommandFailure(storage: error) }
    }

    /// Seven times as long as the last portion took, with all that was done for it: the member has seven eighths of the time, and more when
    /// the host is busy. The limit keeps a slow disk at some 8 MB a second.
    private mutating func rest() {
        let work = ContinuousClock().now - lastRest
        usleep(UInt32(clamping: Int64(min(work * 7, .milliseconds(8)) / .microseconds(1))))
        lastRest = ContinuousClock().now
    }

    func finish(size: Int? = nil) throws(CommandFailure) {
        do throws(DiskError) {
            if let size { try file.setSize(size) }
            try file.sync()
        } catch { throw CommandFailure(storage: error) }
    }

    func close() { file.close() }
}
