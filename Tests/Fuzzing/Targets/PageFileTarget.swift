import Bytes
import EtcdAPI
import Glibc
import Host
import LinuxHost
import MVCC
import PageStore
import Simulation

/// The input is a page file. It is inspected as the offline commands do, and a member starts from it, reads and writes.
final class PageFileTarget: FuzzTarget {
    let maximumLength = 48 << 10
    private let history: SampleHistory
    /// A real file, for access through a mapping.
    private let mappedPath = "/dev/shm/quorate-fuzz-\(getpid())-\(UInt64.random(in: 0 ... .max))"

    init() throws { history = try SampleHistory() }

    /// Mutations of a file with checksums hardly get past them.
    func seeds() throws -> [[UInt8]] {
        try [history.pageFile, history.earlyPageFile, withFreeList(history.pageFile)].map { BoltImage($0).bytes } + [
            history.pageFile
        ]
    }

    func run(_ input: [UInt8]) throws {
        let image = Self.fixingChecksums(input)
        // Each of these also runs where an earlier one rejects the file.
        let results = [Result { try inspect(image) }, Result { try openMapped(image) }, Result { try startMember(image) }]
        for result in results { try result.get() }
    }

    /// Most of a page file is zeros, and inserting a byte would move every later page.
    func mutationWindow(in input: UnsafeRawBufferPointer, using random: inout SeededRandom) -> Range<Int>? {
        guard !input.isEmpty, Int.random(in: 0..<64, using: &random) > 0 else { return nil }
        var position = 0
        for _ in 0..<64 {
            position = .random(in: input.indices, using: &random)
            if input[position] != 0 { break }
        }
        let length = 1 << Int.random(in: 2...7, using: &random)
        let start = max(0, position - .random(in: 0..<length, using: &random))
        return start..<min(start + length, input.count)
    }

    /// Without this no mutation of a meta page would get past its checksum.
    private static func fixingChecksums(_ input: [UInt8]) -> [UInt8] {
        var image = input
        image.withUnsafeMutableBytes { bytes in
            for meta in [16, SingleMember.pageSize + 16] where meta + 64 <= bytes.count {
                let checksum = FNV1a.hash64(UnsafeRawBufferPointer(rebasing: bytes[meta..<meta + 56]))
                bytes.storeBytes(of: checksum.littleEndian, toByteOffset: meta + 56, as: UInt64.self)
            }
        }
        return image
    }

    /// Each page is an allocation of its own here, so AddressSanitizer sees a read past its end.
    private func inspect(_ image: [UInt8]) throws {
        let disk = FaultyDisk()
        disk.setContents("/db", image)
        var options = PageFileOptions()
        options.access = .read
        options.isReadOnly = true
        let pages = try PageFile.open(disk: disk, path: "/db", options: options).beginRead()
        let report = try pages.check()
        _ = try? pages.statistics()
        try? pages.bucket(BucketName.key.name)?.salvage { _ in }
        _ = try? pages.defragment(into: "/copy", disk: disk)
        if var listing = try? PageList(pages) {
            while (try? listing.nextPage()) != nil {}
        }
        for page in 0..<PageID(report.pages) { _ = try? pages.dump(page: page) }
        try Store.restore(from: pages) { _ in }.store.publish().readEverything()
        guard report.isSound else { throw RejectedInputError(reason: report.description) }
    }

    /// A read past the end of a mapped file is a signal, where a read from the disk in memory is an error.
    private func openMapped(_ image: [UInt8]) throws {
        let disk = LinuxDisk()
        try disk.replaceContents(of: mappedPath, with: image)
        defer { try? disk.remove(mappedPath) }
        var options = PageFileOptions()
        options.mapCapacity = 1 << 30
        options.readAheadLimit = 0
        let pages = try PageFile.open(disk: disk, path: mappedPath, options: options).beginRead()
        _ = try pages.check()
        _ = try pages.copy()
    }

    private func startMember(_ image: [UInt8]) throws {
        let disk = history.disk.copy()
        disk.setContents(SingleMember.directory.pageFilePath, image)
        let member = try SingleMember(on: disk)
        try? member.published.view.readEverything()
        try member.propose([
            .alarm(AlarmRequest(action: .deactivate, memberID: 8, alarm: .nospace)),
            .put(PutRequest(key: SampleHistory.key(2), value: [1], lease: 1, prevKv: true)),
            .deleteRange(DeleteRangeRequest(key: SampleHistory.key(4), rangeEnd: SampleHistory.key(6), prevKv: true)),
            .authRoleDelete(AuthRoleDeleteRequest(role: "reader")), .leaseRevoke(LeaseRevokeRequest(id: 1)),
            .compaction(CompactionRequest(revision: member.published.view.currentRevision)),
        ])
        try member.submit([.renewLease(2), .leaseTimeToLive(2, keys: true), .defragment])
        try member.advance(by: .seconds(10))
        try member.published.view.readEverything()
    }

    /// bbolt's tools write a free list page; etcd does not.
    private func withFreeList(_ image: [UInt8]) throws -> [UInt8] {
        let disk = FaultyDisk()
        disk.setContents("/db", image)
        var options = PageFileOptions()
        options.growthStep = 0
        options.writesFreeList = true
        let file = try PageFile.open(disk: disk, path: "/db", options: options)
        for name: UInt8 in [1, 2] {
            let transaction = try file.beginWrite()
            try transaction.createBucketIfMissing([name]).put([name], [name])
            try transaction.commit()
        }
        return disk.contents("/db") ?? []
    }
}
