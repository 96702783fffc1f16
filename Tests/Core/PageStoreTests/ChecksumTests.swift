import Host
import Simulation
import Testing

@testable import PageStore

@Suite struct ChecksumTests {
    private static let pageSize = 1024
    private static let (history, small) = ([UInt8]("key".utf8), [UInt8]("auth".utf8))
    private var model = ModelBucket()
    /// The file after each commit.
    private var images: [[UInt8]] = []

    private static func open(_ image: [UInt8]?, readOnly: Bool = false, on disk: FaultyDisk = FaultyDisk()) throws -> PageFile {
        if let image { disk.setContents("/db", image) }
        var options = PageFileOptions()
        (options.pageSize, options.growthStep, options.isReadOnly) = (pageSize, 0, readOnly)
        return try PageFile.open(disk: disk, path: "/db", options: options)
    }

    private static func value(_ number: UInt64) -> [UInt8] {
        Array("value \(number);".utf8) + repeatElement(UInt8(number), count: number == 9 ? 2_500 : 60)
    }

    /// A bucket with a branch and overflow pages, and an inline one.
    init() throws {
        let disk = FaultyDisk()
        let file = try Self.open(nil, on: disk)
        for round: UInt64 in 0..<8 {
            let transaction = try file.beginWrite()
            for number in round * 4 + 1...round * 4 + 4 {
                try transaction.createBucketIfMissing(Self.history).appendPut(revisionKey(number), Self.value(number))
                model.buckets[Self.history, default: ModelBucket()].keys[revisionKey(number)] = Self.value(number)
            }
            try transaction.createBucketIfMissing(Self.small).put([1], [UInt8(round)])
            model.buckets[Self.small, default: ModelBucket()].keys[[1]] = [UInt8(round)]
            try transaction.commit()
            images.append(try #require(disk.contents("/db")))
        }
    }

    private var image: [UInt8] { images[images.count - 1] }

    private func snapshot(_ pages: ReadTransaction) throws {
        var stream = SnapshotStream(pages)
        while try stream.next() != nil {}
    }

    /// Each way to read gives an error or the right data. Returns whether the damage is in something that is used.
    private func expectNoWrongData(_ damaged: [UInt8], _ note: String) throws -> Bool {
        let pages = try Self.open(damaged, readOnly: true).beginRead()
        let found = try? content(pages.root)
        #expect(found == nil || found == model, "\(note)")
        for number: UInt64 in 1...32 {
            guard var cursor = try? pages.bucket(Self.history)?.cursor() else { break }
            if (try? cursor.findRevision(main: number, sub: 0)) == true {
                #expect(Array(cursor.value) == Self.value(number), "\(note)")
            }
            if let isFound = try? cursor.seekRevision(main: number, sub: 0) {
                #expect(isFound && Array(cursor.value) == Self.value(number), "\(note)")
            }
        }
        // As in a member whose file is damaged while it runs.
        let disk = FaultyDisk()
        let running = try Self.open(image, on: disk)
        try damaged.withUnsafeBytes { try running.file.write($0, at: 0) }
        try running.beginRead().source.cache?.drop(PageRun(id: 0, count: image.count / Self.pageSize))
        var scrub = PageScrub()
        let isScrubbed = (try? scrub.step(running.beginRead(), diskOperations: .max)) != nil
        let verdicts = [(try? Self.open(damaged)) != nil, isScrubbed, (try? snapshot(running.beginRead())) != nil]
        #expect(verdicts.allSatisfy { $0 == (found != nil) }, "\(note): \(verdicts)")
        return found == nil
    }

    @Test func noFlippedBitGivesWrongData() throws {
        var random = SeededRandom(seed: 1)
        var detected = 0
        // Most bytes are values, so the start of each page gets more attention.
        for offset in 2 * Self.pageSize..<image.count where offset % (offset % Self.pageSize < 128 ? scaled(3, long: 1) : 37) == 0
        {
            var damaged = image
            damaged[offset] ^= 1 << UInt8.random(in: 0..<8, using: &random)
            if try expectNoWrongData(damaged, "offset \(offset)") { detected += 1 }
        }
        #expect(detected > 100)
    }

    @Test func noZeroedOrOutdatedSectorOrPageGivesWrongData() throws {
        var detected = 0
        for size in [512, Self.pageSize] {
            for start in stride(from: 2 * Self.pageSize, to: image.count, by: size) {
                let block = start..<start + size
                for old in images + [[UInt8](repeating: 0, count: image.count)]
                where old.count >= block.upperBound && old[block] != image[block] {
                    var damaged = image
                    damaged[block] = old[block]
                    if try expectNoWrongData(damaged, "\(block)") { detected += 1 }
                }
            }
        }
        #expect(detected > 20)
    }

    @Test func aRewriteKeepsADamagedRowDamaged() throws {
        let file = try Self.open(image)
        for place in image.ranges(of: Self.value(2)) {
            try [UInt8(0)].withUnsafeBytes { try file.file.write($0, at: place.upperBound - 1) }
        }
        try file.beginRead().source.cache?.drop(PageRun(id: 0, count: image.count / Self.pageSize))
        let transaction = try file.beginWrite()
        _ = try revisionKey(1).withUnsafeBytes { try transaction.bucket(Self.history)?.delete(ascending: [$0]) }
        try transaction.commit()
        #expect(try file.beginRead().check().problems.map(\.kind) == [.corrupt(.rowChecksum(index: 0))])
        #expect(throws: PageFileError.self) { try file.beginRead().defragment(into: "/copy", disk: FaultyDisk()) }
    }

    @Test func aScrubWritesBackWhatOnlyThePageCacheHas() throws {
        let disk = FaultyDisk()
        let file = try Self.open(image, on: disk)
        for place in image.ranges(of: Self.value(2)) { disk.damageBehindCache("/db", place) }
        for expected in [1, 0] {
            var scrub = PageScrub()
            try scrub.step(file.beginRead(), diskOperations: .max)
            #expect(scrub.isOver && scrub.rewritten.count == expected)
        }
    }

    @Test func aScrubInSmallStepsReachesEveryNodeWhileTheFileChanges() throws {
        let file = try Self.open(image)
        var scrub = PageScrub()
        var steps = 0
        while !scrub.isOver, steps < 100 {
            try scrub.step(file.beginRead(), diskOperations: 1)
            let transaction = try file.beginWrite()
            try transaction.bucket(Self.small)?.put([1], [UInt8(steps)])
            try transaction.commit()
            steps += 1
        }
        #expect(scrub.isOver && steps > 2 && scrub.bytesRead >= file.space.inUse - 2 * Self.pageSize)
    }

    @Test(arguments: UInt64(1)...scaled(4, long: 40)) func sealingFinishesAmongOtherWrites(seed: UInt64) throws {
        let disk = FaultyDisk()
        let source = try Self.open(nil, on: disk)
        var random = SeededRandom(seed: seed)
        var model = ModelBucket()
        func change(_ file: PageFile, count: Int) throws {
            let transaction = try file.beginWrite()
            for _ in 0..<count {
                let name = [Self.history, Self.small][Int(random.next() % 2)]
                let number = random.next() % 250
                let key = revisionKey(number, sub: random.next() % 8)
                let value = random.next() % 3 == 0 ? nil : Self.value(number)
                let bucket = try transaction.createBucketIfMissing(name)
                if let value { try bucket.put(key, value) } else { try bucket.delete(key) }
                model.buckets[name, default: ModelBucket()].keys[key] = value
            }
            try transaction.commit()
        }
        try change(source, count: 2_500)
        let file = try Self.open(BoltImage(try #require(disk.contents("/db"))).bytes)
        var progress = OnlineDefragmentation(.seal)
        var steps = 0
        while progress.status == .running, steps < 500 {
            #expect(try !file.isSealed || file.beginRead().check().isSealed)
            _ = try progress.advance(file, maximumPages: 1)
            try change(file, count: 5)
            steps += 1
        }
        #expect(try progress.status == .finished && steps > 10 && file.isSealed && file.beginRead().isProvenIntact)
        try expectEqual(file.beginRead().root, model, "seed \(seed)")
    }

    @Test func theRowsBelowALostBranchAreFoundLoose() throws {
        let branch = Int(try #require(try Self.open(image).beginRead().bucket(Self.history)).header.root) * Self.pageSize
        var damaged = image
        damaged.replaceSubrange(branch..<branch + Self.pageSize, with: repeatElement(0, count: Self.pageSize))
        let pages = try Self.open(damaged, readOnly: true).beginRead()
        var findings = 0
        try pages.bucket(Self.history)?.salvage { row in
            findings += 1
            if case .lost(let node) = row, node.from.isEmpty, node.before == nil { return }
            Issue.record("\(row)")
        }
        var loose: [[UInt8]: [UInt8]] = [:]
        pages.forEachLooseRow { key, value in if key.count == 17 { loose[Array(key)] = Array(value) } }
        #expect(findings == 1 && loose == model.buckets[Self.history]?.keys)
    }
}
