import Glibc
import Host
import Simulation
import Testing

@testable import PageStore

@Suite struct OnlineDefragmentationTests {
    private let disk = FaultyDisk()
    private var model = ModelBucket()
    private var progress = OnlineDefragmentation(.repack)

    private func open() throws -> PageFile {
        var options = PageFileOptions()
        (options.pageSize, options.growthStep) = (1024, 16 << 10)
        return try PageFile.open(disk: disk, path: "/db", options: options)
    }

    /// Appends values of these lengths, and then deletes some of them in small commits, as a compaction does.
    private mutating func thinnedFile(_ lengths: [Int], deleting isDeleted: (Int) -> Bool) throws -> PageFile {
        let file = try open()
        let transaction = try file.beginWrite()
        for (number, length) in lengths.enumerated() {
            let value = [UInt8](repeating: UInt8(truncatingIfNeeded: number), count: length)
            try transaction.createBucketIfMissing([1]).appendPut(revisionKey(UInt64(number)), value)
            model.keys[revisionKey(UInt64(number))] = value
        }
        try transaction.commit()
        for start in stride(from: 0, to: lengths.count, by: 100) {
            let transaction = try file.beginWrite()
            for number in start..<min(start + 100, lengths.count) where isDeleted(number) {
                try transaction.bucket([1])?.delete(revisionKey(UInt64(number)))
                model.keys[revisionKey(UInt64(number))] = nil
            }
            try transaction.commit()
        }
        return file
    }

    private mutating func halfEmptyLeaves() throws -> PageFile {
        try thinnedFile(Array(repeating: 100, count: 3000)) { $0 % 2 == 0 }
    }

    /// Returns the largest size that the file has had.
    @discardableResult
    private mutating func run(_ file: PageFile, steps: Int = 1000) throws -> Int {
        var largest = 0
        for step in 0..<steps where progress.status == .running || progress.status == .waitingForReaders {
            let transaction = try file.beginWrite()
            try transaction.createBucketIfMissing([9]).put([1], [UInt8(truncatingIfNeeded: step)])
            try transaction.commit(truncation: .complete)
            _ = try progress.advance(file, maximumPages: 64, burstBytes: 8 << 10)
            largest = max(largest, file.space.size)
        }
        return largest
    }

    private func expectIntact(_ file: PageFile, _ note: String = "") throws {
        let reader = try file.beginRead()
        #expect(try reader.check().isSound, "\(note)")
        try expectEqual(try #require(try reader.bucket([1])), model, note)
        try file.expectFreeSpaceAgrees(note)
        withExtendedLifetime(reader) {}
    }

    @Test(arguments: [0, 1_500, 2_999]) mutating func aDeletedValueIsInNoSnapshotAndThenLeavesTheFile(position: Int) throws {
        let file = try thinnedFile(Array(repeating: 100, count: 3000)) { _ in false }
        let secret = Array("a secret that was stored by mistake".utf8)
        for value in [Array(repeatElement(secret, count: 100).joined()), model.keys[revisionKey(UInt64(position))] ?? []] {
            let transaction = try file.beginWrite()
            try transaction.bucket([1])?.put(revisionKey(UInt64(position)), value)
            try transaction.commit()
        }
        #expect(disk.contents("/db")?.contains(secret) == true)
        do {
            var stream = SnapshotStream(try file.beginRead())
            while let chunk = try stream.next() { #expect(!chunk.contains(secret)) }
        }
        try run(file)
        #expect(progress.status == .finished && disk.contents("/db")?.contains(secret) == false)
        let (bytes, reader) = (try #require(disk.contents("/db")), try file.beginRead())
        let filled = (2..<bytes.count / 1024).filter { bytes[$0 * 1024..<($0 + 1) * 1024].contains { $0 != 0 } }
        // The owner's last commits have freed a few pages since.
        #expect(filled.count { $0 >= reader.meta.highWater || reader.unusedPages?[PageID($0)] == true } <= 4)
        try expectIntact(file)
    }

    private func expectAsSmallAsACopy(_ file: PageFile, _ note: String = "") throws {
        let copied = try file.beginRead().defragment(into: "/copy", disk: FaultyDisk())
        #expect(progress.status == .finished && file.space.fileSize <= copied * 12 / 10 + 64 << 10, "\(note)")
        try expectIntact(file, note)
    }

    @Test(arguments: 1...scaled(12, long: 300) as ClosedRange<UInt64>)
    mutating func anyMixOfValuesEndsAsSmallAsACopy(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var lengths: [Int] = []
        for _ in 0..<3 {
            let mix = [150, 520, 1100, 5000, 20_000, 60_000].shuffled(using: &random).prefix(
                Int.random(in: 1...3, using: &random))
            for _ in 0..<400_000 / mix.reduce(0, +) { lengths += mix.map { Int.random(in: $0 * 9 / 10...$0, using: &random) } }
        }
        let (period, share) = ([2, 3, 10, 50][Int(seed % 4)], Double.random(in: 0.2...0.9, using: &random))
        let file = try thinnedFile(lengths) {
            seed % 3 == 0
                ? Double.random(in: 0..<1, using: &random) < share : Double($0 % period + 1) <= share * Double(period) + 0.6
        }
        let before = file.space.size
        #expect(try run(file) <= before + 300 << 10, "seed \(seed)")
        try expectAsSmallAsACopy(file, "seed \(seed)")
    }

    @Test mutating func largeValuesAtTheEndPassSmallGaps() throws {
        let file = try thinnedFile(Array(repeating: 450, count: 2000) + [100_000, 100_000]) { $0 % 20 >= 4 }
        try run(file)
        try expectAsSmallAsACopy(file)
    }

    @Test mutating func aDenseFileIsNotRewritten() throws {
        let file = try halfEmptyLeaves()
        try run(file)
        let transaction = try file.beginWrite()
        var position = Optional(TreePosition())
        while let start = position { position = try transaction.repack(from: start, maximumPages: 64) }
        #expect(transaction.freeSpace.unused.count - file.space.freePages - file.space.pendingPages < 20)
    }

    @Test mutating func aReaderStopsItBeforeTheFileGrows() throws {
        let file = try halfEmptyLeaves()
        try run(file, steps: 2)
        let before = file.space.size
        var reader = Optional(try file.beginRead())
        #expect(try run(file, steps: 50) <= before + 100 << 10)
        #expect(reader.take() != nil && progress.status == .waitingForReaders)
        try run(file)
        try expectAsSmallAsACopy(file)
    }

    @Test mutating func aFewFreePagesSufficeOnAFullDisk() throws {
        let file = try halfEmptyLeaves()
        disk.inject(DiskFault(.preallocate, code: ENOSPC, isLasting: true))
        try run(file)
        try expectAsSmallAsACopy(file)
    }

    @Test mutating func aFullDiskThatStopsItLeavesTheFileUsable() throws {
        let file = try thinnedFile((0..<20).map { $0 % 2 == 0 ? 30_000 : 60_000 }) { $0 % 2 == 0 }
        disk.inject(DiskFault(.preallocate, code: ENOSPC, isLasting: true))
        try run(file)
        #expect(progress.status == .diskFull)
        try expectIntact(file)
        disk.clearFaults()
        progress = OnlineDefragmentation(.repack)
        try run(file)
        try expectAsSmallAsACopy(file)
    }

    @Test(arguments: 1...scaled(2, long: 40) as ClosedRange<UInt64>)
    mutating func powerMayFailAtAnyWrite(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var file = try thinnedFile(Array(repeating: 200, count: 1500) + [50_000]) { $0 % 2 == 1 }
        for crash in 1... {
            disk.inject(DiskFault(.changing, ordinal: Int.random(in: 1...20 * crash, using: &random), isLasting: true))
            progress = OnlineDefragmentation(.repack)
            if (try? run(file)) != nil { break }
            disk.clearFaults()
            disk.crash(choosing: &random)
            file = try open()
            try expectIntact(file, "seed \(seed), crash \(crash)")
        }
        #expect(disk.injectedFailures > 0)
        try expectAsSmallAsACopy(file, "seed \(seed)")
    }

    @Test mutating func aDeletionDoesNotRewriteTheLongValuesBesideIt() throws {
        let file = try thinnedFile((0..<30).map { $0 % 3 == 0 ? 30_000 : 20 }) { $0 % 3 == 1 }
        #expect(file.space.size < 360_000)
    }
}
