import Bytes
import CommandLine
import Glibc
import Host

/// A new file that is written from beginning to end. Its bytes go to the disk while more of them come: left to the end, all of them together
/// would hold up whoever else syncs to that disk, and a member does so with every put.
public struct GrowingFile {
    public enum Manner {
        /// As fast as the disk takes it.
        case fast
        /// A little at a time, for what must not be late.
        case inSteps
        /// A little at a time, with rests between, so that a put seldom finds the disk at work. Fast whenever the
        /// closure returns false.
        case givingWay(while: () -> Bool)
    }

    /// Bytes that are awaited together. A sync that comes meanwhile waits for as long as they take. With 1 MiB, or with two portions
    /// under way, it waits two to four times as long, and the file is there no sooner.
    private var portion: Int { isFast ? 512 << 10 : 64 << 10 }
    private var isFast: Bool = false

    public let path: String
    private let file: any DiskFile
    private let manner: Manner
    private let isReadAgain: Bool
    /// Bytes of whole portions, which are on the disk.
    private var settled = 0
    /// The portion that is not full. The system takes a whole one in half the time of its pieces.
    private var gathered: [UInt8] = []
    private var lastRest = ContinuousClock().now

    /// - Parameter isReadAgain: Otherwise what is on the disk leaves memory. It pushes no pages of a member out then, and the system uses the
    ///   same few pages again, which takes a third of the time of new ones.
    public init(_ path: String, on disk: any Disk, _ manner: Manner = .fast, isReadAgain: Bool = true) throws(CommandFailure) {
        self.isReadAgain = isReadAgain
        self.path = path
        self.manner = manner
        if case .fast = manner { isFast = true }
        do throws(DiskError) {
            file = try disk.open(path, .readWriteCreating(permissions: 0o600))
            try file.setSize(0)
        } catch { throw CommandFailure(storage: error) }
    }

    public var size: Int { settled + gathered.count }

    public mutating func append(_ bytes: UnsafeRawBufferPointer) throws(CommandFailure) {
        var rest = bytes
        while !rest.isEmpty {
            let count = min(rest.count, portion - gathered.count)
            gathered.append(contentsOf: UnsafeRawBufferPointer(rebasing: rest[..<count]))
            rest = UnsafeRawBufferPointer(rebasing: rest[count...])
            guard gathered.count == portion else { return }
            do throws(DiskError) { try settlePortion() } catch { throw CommandFailure(storage: error) }
        }
    }

    private func writeGathered() throws(DiskError) {
        try gathered.withBytes { (bytes) throws(DiskError) in try file.write(bytes, at: settled) }
    }

    private mutating func settlePortion() throws(DiskError) {
        let portion = settled..<size
        try writeGathered()
        gathered.removeAll(keepingCapacity: true)
        settled = portion.upperBound
        if case .givingWay = manner, isFast {
            // No member suffers, so this portion is written while the next one arrives.
            try file.writeBack(portion, waits: false)
            try file.writeBack(max(0, portion.lowerBound - portion.count)..<portion.lowerBound, waits: true)
        } else {
            try file.writeBack(portion, waits: true)
        }
        if !isReadAgain { file.letGo(of: portion) }
        guard case .givingWay(let shouldYield) = manner else { return }
        isFast = !shouldYield()
        if !isFast { rest() }
    }

    /// Seven times as long as the last portion took, with all that was done for it: the member has seven eighths of the time, and more when
    /// the host is busy. The limit keeps a slow disk at some 8 MB a second.
    private mutating func rest() {
        let work = ContinuousClock().now - lastRest
        usleep(UInt32(clamping: Int64(min(work * 7, .milliseconds(8)) / .microseconds(1))))
        lastRest = ContinuousClock().now
    }

    public func finish(size: Int? = nil) throws(CommandFailure) {
        do throws(DiskError) {
            try writeGathered()
            if let size { try file.setSize(size) }
            try file.sync()
        } catch { throw CommandFailure(storage: error) }
    }

    public func close() { file.close() }
}
