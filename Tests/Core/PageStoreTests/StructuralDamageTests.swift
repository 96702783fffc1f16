import Host
import LinuxHost
import Simulation
import Testing

@testable import PageStore

/// Damage that leaves every page header valid. It must be an error when the file is opened for writing, not at some later read.
@Suite struct StructuralDamageTests {
    private static let pageSize = 1024
    private var image: [UInt8]
    /// The top level: an inline bucket [1] with one key, and a bucket [2] with a branch page.
    private let top: Int
    private let branch: Int
    private let leaf: Int

    private static func options(readOnly: Bool = false) -> PageFileOptions {
        var options = PageFileOptions()
        options.pageSize = pageSize
        options.growthStep = 0
        options.isReadOnly = readOnly
        return options
    }

    init() throws {
        let disk = FaultyDisk()
        let file = try PageFile.open(disk: disk, path: "/db", options: Self.options())
        let transaction = try file.beginWrite()
        // The value is also a valid empty inline bucket.
        var inner = [UInt8](repeating: 0, count: 32)
        inner[24] = UInt8(PageFormat.leafFlag)
        try transaction.createBucketIfMissing([1]).put([1], inner)
        let bucket = try transaction.createBucketIfMissing([2])
        for number: UInt64 in 1...40 { try bucket.put(revisionKey(number), [UInt8](repeating: 1, count: 50)) }
        try transaction.commit()
        let pages = try file.beginRead()
        let root = try #require(try pages.bucket([2])).header.root
        top = Int(pages.meta.root) * Self.pageSize
        branch = Int(root) * Self.pageSize
        leaf = Int(try pages.source.view(root, limit: pages.meta.highWater).child(0)) * Self.pageSize
        image = BoltImage(try #require(disk.contents("/db"))).bytes
    }

    private func element(_ index: Int, of page: Int) -> Int { page + PageFormat.headerSize + index * PageFormat.elementSize }

    private func key(_ index: Int, of page: Int) -> Int {
        let position = element(index, of: page) + (page == branch ? 0 : 4)
        return element(index, of: page) + Int(image[position]) + Int(image[position + 1]) << 8
    }

    private func open(readOnly: Bool) throws -> PageFile {
        let disk = FaultyDisk()
        disk.setContents("/db", image)
        return try PageFile.open(disk: disk, path: "/db", options: Self.options(readOnly: readOnly))
    }

    private func expectRefusal(_ corruption: Corruption, sourceLocation: SourceLocation = #_sourceLocation) throws {
        let error = #expect(throws: PageFileError.self, sourceLocation: sourceLocation) { try open(readOnly: false) }
        #expect(error?.reason == .corrupt(corruption), sourceLocation: sourceLocation)
        #expect(
            try open(readOnly: true).beginRead().check().problems.first?.kind == .corrupt(corruption),
            sourceLocation: sourceLocation)
    }

    @Test mutating func aSeparatorThatHidesAKey() throws {
        image[key(1, of: branch) + 7] += 1
        try expectRefusal(.keyOutsideRange(index: 0))
    }

    @Test mutating func keysOutOfOrderInsideALeaf() throws {
        image[key(1, of: leaf) + 7] = 3
        try expectRefusal(.keysOutOfOrder)
    }

    @Test mutating func aValueThatReachesIntoTheNextElement() throws {
        image[element(0, of: leaf) + 12] += 1
        try expectRefusal(.elementsOverlap(index: 1))
    }

    @Test mutating func unknownElementFlags() throws {
        image[element(0, of: leaf)] = 2
        try expectRefusal(.unknownElementFlags(index: 0, flags: 2))
    }

    @Test mutating func aKeyAtTheTopLevel() throws {
        image[element(0, of: top)] = 0
        try expectRefusal(.keyOutsideBucket(index: 0))
        let pages = try open(readOnly: true).beginRead()
        var cursor = pages.root.cursor()
        #expect(try cursor.first())
        #expect(throws: PageFileError.self) { try pages.root.bucket(at: cursor) }
    }

    /// Inline buckets have no page number by which a walk could notice that it has visited them before.
    @Test mutating func aBucketInsideAnInlineBucket() throws {
        let inlinePage = key(0, of: top) + 1 + PageFormat.bucketHeaderSize
        image[element(0, of: inlinePage)] = UInt8(PageFormat.bucketElementFlag)
        try expectRefusal(.badBucket)
        let pages = try open(readOnly: true).beginRead()
        #expect(throws: PageFileError.self) { try pages.statistics() }
        #expect(throws: PageFileError.self) { try pages.defragment(into: "/copy", disk: FaultyDisk()) }
    }

    /// Reading that page through the mapping would be a bus error.
    @Test mutating func theOlderFreeListLiesPastTheEndOfTheFile() throws {
        try image.withUnsafeMutableBytes { bytes in
            let metas = try (0..<2).map {
                try Meta.decode(UnsafeRawBufferPointer(rebasing: bytes[($0 * Self.pageSize)...])).get()
            }
            let slot = metas[0].transaction < metas[1].transaction ? 0 : 1
            var older = metas[slot]
            (older.freeList, older.highWater) = (5000, 5001)
            older.encode(
                UnsafeMutableRawBufferPointer(rebasing: bytes[(slot * Self.pageSize)...].prefix(Self.pageSize)), slot: slot)
        }
        let directory = TemporaryDirectory()
        let disk = LinuxDisk()
        let file = try disk.open(directory.file("db"), .createNew(permissions: 0o600))
        try image.withUnsafeBytes { try file.write($0, at: 0) }
        file.close()
        #expect(try PageFile.open(disk: disk, path: directory.file("db"), options: Self.options()).beginRead().check().isSound)
    }
}
