import Glibc
import Host
import LinuxHost
import MVCC
import PageStore

/// `mvcc put`: puts into Quorate's own store, in this process, on a page file in the directory for temporary files.
public struct StoreBenchmark: Sendable {
    public var total = 100
    public var keySize = 64
    public var valueSize = 64
    /// Puts in one transaction.
    public var operations = 1
    /// Changes are committed to the file after so many of them, or so long.
    public var batchLimit = 10_000
    public var batchInterval = Duration.milliseconds(100)
    public var countsSeconds = false

    public init() {}

    public func run() throws(BenchmarkFailure) -> Measurement {
        do { return try measure() } catch {
            throw error as? BenchmarkFailure ?? BenchmarkFailure("store error: \(error)")
        }
    }

    private func measure() throws -> Measurement {
        let committer = PageCommitter(try Self.openFile())
        try committer.createBuckets()
        let store = try Store.restore(from: committer.file.beginRead()) { _ in }.store
        var random = SeededRandom.unpredictable()
        var statistics = Statistics(bySecond: countsSeconds)
        let clock = ContinuousClock()
        let start = clock.now
        let unixStart = time(nil)
        var lastCommit = start
        for _ in 0..<total {
            let pairs = (0..<operations).map { _ in (random.bytes(keySize), random.bytes(valueSize)) }
            let began = clock.now
            var transaction = MVCC.WriteTransaction(store)
            for (key, value) in pairs { _ = value.withUnsafeBytes { transaction.put(key, value: $0, lease: 0) } }
            transaction.finish()
            if store.openChangeCount >= batchLimit || lastCommit.duration(to: began) >= batchInterval,
                let group = store.sealGroup()
            {
                store.committed(try committer.commit(group))
                store.reclaim()
                lastCommit = clock.now
            }
            let took = Instant.Span(began.duration(to: clock.now)).nanoseconds
            // As etcd's, the report tells of single puts; a report by the second tells of transactions.
            let each = countsSeconds ? took : took / Int64(max(1, operations))
            statistics.add(UInt64(max(0, each)), second: Int64(unixStart) &+ start.duration(to: began).components.seconds)
        }
        let weight = countsSeconds ? 1 : Double(operations)
        return Measurement("put", Summary(statistics, took: start.duration(to: clock.now), weight: weight))
    }

    /// A file without a name: it is gone when the process ends, however that happens.
    private static func openFile() throws -> PageFile {
        let parent = getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp"
        var template = Array("\(parent)/quorate-benchmark.XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            throw BenchmarkFailure("cannot create a directory in \(parent): \(String(cString: strerror(errno)))")
        }
        let directory = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
        let path = directory + "/db"
        defer {
            unlink(path)
            rmdir(directory)
        }
        return try PageFile.open(disk: LinuxDisk(), path: path)
    }
}
