import Host
import Raft
import Records
import Simulation
import Testing

@testable import WAL

@Suite struct SalvageTests {
    /// A log with elections, replaced entries and a snapshot.
    private func history(_ random: inout SeededRandom) throws -> (FaultyDisk, SnapshotMarker) {
        let disk = try emptyDisk()
        disk.setCachePageSize(512)
        var log = try WriteAheadLog.create(disk, logPath, metadata: metadata, options: .init(segmentSize: 3_000))
        var (content, marker) = (Content(), SnapshotMarker())
        content.hardState.term = 1
        for round in 0..<40 {
            var next = LogIndex(content.entries.count) + 1
            if Int.random(in: 0..<4, using: &random) == 0 {
                (content.hardState.term, content.hardState.vote) = (
                    content.hardState.term + 1, .random(in: 0...3, using: &random)
                )
                try log.append(content.hardState, [], sync: true)
                next = .random(in: content.hardState.commit + 1...next, using: &random)
            }
            let added = entries(
                next...next + .random(in: 0...2, using: &random), term: content.hardState.term, size: round % 3 * 60)
            for entry in added { content.append(entry) }
            content.hardState.commit = .random(in: content.hardState.commit...next, using: &random)
            try log.append(content.hardState, added, sync: true)
            guard round == 20, let entry = content.entries.last(where: { $0.index <= content.hardState.commit }) else { continue }
            marker = SnapshotMarker(index: entry.index, term: entry.term, confState: ConfState(voters: [7]))
            try log.saveSnapshotMarker(marker)
        }
        try log.close()
        return (disk, marker)
    }

    @Test(arguments: BlockDamage.allCases, UInt64(1)...scaled(2, long: 40))
    func aSalvagedLogHasLostNothing(damage: BlockDamage, seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        let (intact, marker) = try history(&random)
        let expected = Content(try WriteAheadLog.read(intact, logPath, from: marker))
        var outcomes: Set<Bool> = []
        for path in try intact.list(logPath).filter({ $0.hasSuffix(".wal") }).map({ "\(logPath)/\($0)" }) {
            let end = try #require(intact.contents(path)?.lastIndex { $0 != 0 })
            for offset in stride(from: Int(seed % 7), through: end, by: damage == .flipped ? 37 : 512) {
                let disk = intact.copy()
                disk.damage(path, damage, at: offset, bit: .random(in: 0..<8, using: &random))
                let scan = try DamageScan(disk, logPath, after: marker.index, syncedThrough: 0) { _ in }
                // Damage that looks like a torn write is left to the ordinary start.
                guard !scan.damage.isEmpty else { continue }
                let salvaged = scan.records.log(snapshotTerm: marker.term, isOnlyMember: false)
                outcomes.insert(salvaged != nil)
                guard let salvaged else { continue }
                try WriteAheadLog.rewrite(disk, logPath, from: marker, salvaged, damage: scan.damage, segmentSize: 3_000)
                disk.crash(.lost, choosing: &random)
                #expect(Content(try replay(disk, from: marker)) == expected, "\(path) at \(offset)")
                #expect(try WriteAheadLog.snapshotMarkers(disk, logPath) == [marker])
            }
        }
        #expect(outcomes == [true, false])
    }

    @Test func aGapMayHideAVoteOrAReplacedEntry() {
        func isSalvaged(after gap: [RecordContent]) -> Bool {
            var records = IntactRecords(after: 0)
            for entry in entries(1...2, term: 1) { records.take(.entry(entry)) }
            records.take(.hardState(HardState(term: 1, vote: 1, commit: 1)))
            records.skipGap()
            for record in gap { records.take(record) }
            return records.log(snapshotTerm: 0, isOnlyMember: false) != nil
        }
        let state = RecordContent.hardState(HardState(term: 2, vote: 2, commit: 1))
        #expect(isSalvaged(after: [.entry(entries(3...3, term: 1)[0]), state]))
        #expect(!isSalvaged(after: [.entry(entries(3...3, term: 1)[0])]))
        #expect(!isSalvaged(after: [.entry(entries(3...3, term: 2)[0]), state]))
        #expect(!isSalvaged(after: [state]))
    }
}
