import Host
import Raft
import Records
import Simulation
import Testing

@testable import WAL

@Suite struct TrailerTests {
    private static let block = WriteAheadLog.pageSize
    private static let seeds = UInt64(1)...scaled(2, long: 60)

    enum Kind: CaseIterable { case flipped, zeroed, zeroedSector, unreadable, outdated }

    private static var options: WriteAheadLog.Options {
        var options = WriteAheadLog.Options(segmentSize: 20 << 10)
        options.keepsTrailer = true
        return options
    }

    /// A log with batches of all sizes, and its files after each of them.
    private struct History {
        let disk: FaultyDisk
        var content = Content()
        var images: [[String: [UInt8]]] = []

        init(_ random: inout SeededRandom, copiesTail: Bool) throws {
            disk = try emptyDisk()
            var log = try WriteAheadLog.create(disk, logPath, metadata: metadata, options: options)
            try log.setCopiesTail(copiesTail)
            for _ in 0..<Int.random(in: 8...24, using: &random) {
                let (state, batch) = next(&random)
                log.note(leader: 100 + state.term, of: state.term)
                try log.append(state, batch, sync: true)
                content.hardState = state
                content.entries += batch
                images.append(try Dictionary(uniqueKeysWithValues: segments.map { ($0, disk.contents($0) ?? []) }))
            }
            disk.crash(.lost, choosing: &random)
        }

        var segments: [String] { get throws { try SegmentName.list(disk, logPath).map { "\(logPath)/\($0)" } } }

        func next(_ random: inout SeededRandom) -> (HardState, [Entry]) {
            let term = max(content.hardState.term, 2) + (Int.random(in: 0..<6, using: &random) == 0 ? 1 : 0)
            let largest = [40, 40, 300, 300, 2_000, 2_000, 6_000, 30_000].randomElement(using: &random)!
            let first = LogIndex(content.entries.count + 1)
            let last = first + LogIndex.random(in: 0...1, using: &random)
            let batch = entries(first...last, term: term, size: Int.random(in: 1...largest, using: &random))
            return (HardState(term: term, vote: term, commit: first - 1), batch)
        }

        /// Calls `body` with a damaged copy of the disk for each block that holds anything.
        func forEachBlock(of path: String, _ kind: Kind, _ random: inout SeededRandom, _ body: (FaultyDisk, Int) throws -> Void)
            throws
        {
            let bytes = disk.contents(path)!
            for start in stride(from: 0, to: bytes.count, by: block) {
                let range = start..<min(start + block, bytes.count)
                guard let last = bytes[range].lastIndex(where: { $0 != 0 }) else { continue }
                let offset = Int.random(in: start...last, using: &random)
                let copy = disk.copy()
                var changed = bytes
                switch kind {
                case .flipped: copy.damage(path, .flipped, at: offset, bit: Int.random(in: 0..<8, using: &random))
                case .zeroed: copy.damage(path, .zeroed, at: offset)
                case .unreadable: copy.damage(path, .unreadable, at: offset)
                case .zeroedSector:
                    for position in (offset / 512 * 512..<offset / 512 * 512 + 512).clamped(to: range) { changed[position] = 0 }
                    copy.setContents(path, changed)
                case .outdated:
                    guard let old = images.compactMap({ $0[path] }).last(where: { $0[range] != bytes[range] }) else { continue }
                    changed[range] = old[range]
                    copy.setContents(path, changed)
                }
                try body(copy, offset)
            }
        }
    }

    private func open(_ disk: FaultyDisk) throws -> (replay: Replay, leader: MemberID) {
        _ = try WriteAheadLog.repair(.last, disk, logPath)
        _ = try WriteAheadLog.repair(.previous, disk, logPath)
        var log = try WriteAheadLog.open(disk, logPath, from: SnapshotMarker(), options: Self.options)
        let replay = log.takeReplay()!
        return (replay, log.leader(of: replay.hardState.term))
    }

    @Test(arguments: Kind.allCases, seeds) func anOnlyVoterRestoresAnyBlock(kind: Kind, seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let history = try History(&random, copiesTail: true)
        for path in try history.segments.suffix(2) {
            try history.forEachBlock(of: path, kind, &random) { disk, offset in
                // Without its only slot, the trailer is read like any other bad block, which the member salvages.
                if kind == .unreadable, offset >= WALImage.endOfRecords(in: history.disk.contents(path)!) { return }
                let replay = try open(disk).replay
                #expect(Content(replay) == history.content && replay.doubt == nil, "seed \(seed): \(path) at \(offset)")
            }
        }
    }

    /// The power fails during a write, which destroys a block with acknowledged records.
    @Test(arguments: seeds) func anInterruptedWriteDoesNotSpoilTheCopy(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let history = try History(&random, copiesTail: true)
        let (state, batch) = history.next(&random)
        for ordinal in 1... {
            let disk = history.disk.copy()
            var log = try WriteAheadLog.open(disk, logPath, from: SnapshotMarker(), options: Self.options)
            let path = try history.segments.last!
            let end = WALImage.endOfRecords(in: disk.contents(path)!)
            disk.inject(DiskFault(.changing, ordinal: ordinal, isLasting: true))
            if (try? log.append(state, batch, sync: true)) != nil { return }
            disk.clearFaults()
            disk.crash(.torn, choosing: &random)
            // A batch that is larger than a segment begins two new ones.
            if try SegmentName.list(disk, logPath).count <= history.segments.count + 1 { disk.damage(path, .zeroed, at: end - 1) }
            let found = try open(disk).replay.entries
            #expect(found.starts(with: history.content.entries), "seed \(seed), call \(ordinal)")
            let finished = try SegmentName.list(disk, logPath).dropLast().map { "\(logPath)/\($0)" }
            #expect(finished.allSatisfy { disk.size($0) == WALImage.endOfRecords(in: disk.contents($0)!) })
        }
    }

    @Test(arguments: [Kind.flipped, .zeroed, .zeroedSector], seeds) func aVoterNoticesEveryLoss(kind: Kind, seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let history = try History(&random, copiesTail: false)
        try history.forEachBlock(of: history.segments.last!, kind, &random) { disk, offset in
            guard let (replay, leader) = try? open(disk) else { return }
            let note: Comment = "seed \(seed), offset \(offset)"
            let state = history.content.hardState
            #expect(replay.hardState.term == state.term && replay.hardState.vote == state.vote, note)
            #expect(replay.entries == history.content.entries || replay.doubt == .entries(leader: 100 + state.term), note)
            #expect(replay.doubt == nil || leader == 100 + state.term, note)
        }
    }

    @Test(arguments: [false, true]) func anIntactLogCausesNoDoubtAtAnyLength(isForeign: Bool) throws {
        var boundaries = 0
        for size in stride(from: 300, to: 900, by: 4) {
            let disk = try emptyDisk()
            var log = try WriteAheadLog.create(
                disk, logPath, metadata: metadata, options: isForeign ? .init(segmentSize: 8 << 10) : Self.options)
            try log.append(HardState(term: 2), [], sync: true)
            try log.append(HardState(term: 2, commit: 1), entries(1...1, term: 2, size: size), sync: true)
            if WALImage.endOfRecords(in: disk.contents(firstSegment)!) % 512 == 0 { boundaries += 1 }
            try log.close()
            for _ in 0..<2 { #expect(try open(disk).replay.doubt == nil, "\(size) bytes") }
        }
        #expect((boundaries > 0) == isForeign)
    }

    @Test(arguments: [true, false]) func aRecordThatEndsInUnwrittenSpaceWasNeverSynced(isHole: Bool) throws {
        let disk = try emptyDisk()
        var options = Self.options
        // The simulated disk has holes only in units of 16 KiB, so the trailer begins with one.
        options.segmentSize = (1 << 20) - Self.block
        var log = try WriteAheadLog.create(disk, logPath, metadata: metadata, options: options)
        try log.append(HardState(term: 2), [], sync: true)
        let interrupted = disk.copy()
        try log.append(nil, entries(1...1, term: 2, size: 300_000), sync: true)
        let written = disk.contents(firstSegment)!.prefix(Self.block) + repeatElement(0, count: isHole ? 0 : 300_000)
        let file = try interrupted.open(firstSegment, .readWrite)
        try written.withUnsafeBytes { try file.write($0, at: 0) }
        #expect(
            try WriteAheadLog.read(interrupted, logPath, from: SnapshotMarker()).doubt == (isHole ? nil : .entries(leader: 0)))
    }

    @Test func theDoubtIsRecordedBeforeTheEvidenceIsRemoved() throws {
        let disk = try emptyDisk()
        var log = try WriteAheadLog.create(disk, logPath, metadata: metadata, options: .init(segmentSize: 16 << 10))
        try log.append(HardState(term: 2), entries(1...1, term: 2, size: 5_000), sync: true)
        try log.close()
        disk.damage(firstSegment, .zeroed, at: 5_000)
        let before = disk.contents(firstSegment)
        var seen: [Doubt] = []
        _ = try WriteAheadLog.open(
            disk, logPath, from: SnapshotMarker(),
            recordDoubt: { if disk.contents(firstSegment) == before { seen.append($0) } })
        #expect(seen == [.everything(voters: [])])
    }
}
