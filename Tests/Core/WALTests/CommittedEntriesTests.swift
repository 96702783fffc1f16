import Raft
import Records
import Simulation
import Testing

@testable import WAL

@Suite struct CommittedEntriesTests {
    private let disk: FaultyDisk

    init() throws { disk = try emptyDisk() }

    private func write(_ body: (inout WriteAheadLog) throws -> Void) throws {
        var log = try WriteAheadLog.create(disk, logPath, metadata: [1])
        try body(&log)
        try log.close()
    }

    private func read(after start: SnapshotMarker = SnapshotMarker(), through end: LogIndex) throws -> [Entry] {
        var found: [Entry] = []
        try WriteAheadLog.forEachEntry(disk, logPath, after: start, through: end) { found.append($0) }
        return found
    }

    @Test func entriesThatWereReplacedAreLeftOut() throws {
        try write {
            _ = try $0.append(HardState(term: 1, vote: 1, commit: 2), entries(1...5, term: 1), sync: true)
            _ = try $0.append(HardState(term: 2, vote: 1, commit: 5), entries(4...7, term: 2), sync: true)
        }
        #expect(try read(through: 6) == entries(1...3, term: 1) + entries(4...6, term: 2))
        #expect(try read(after: SnapshotMarker(index: 4, term: 2), through: 7) == entries(5...7, term: 2))
        #expect(throws: LogGap.otherTerm(4)) { try read(after: SnapshotMarker(index: 4, term: 1), through: 7) }
        #expect(throws: LogGap.missing(8)) { try read(through: 9) }
    }

    @Test func aLeadersSnapshotIsAGapEvenIfOldEntriesFillIt() throws {
        try write {
            _ = try $0.append(HardState(term: 1, vote: 1, commit: 2), entries(1...5, term: 1), sync: true)
            _ = try $0.saveSnapshotMarker(SnapshotMarker(index: 5, term: 2, confState: ConfState(voters: [1])))
            _ = try $0.append(HardState(term: 2, vote: 1, commit: 6), entries(6...6, term: 2), sync: true)
        }
        #expect(throws: LogGap.missing(5)) { try read(through: 6) }
        #expect(try read(after: SnapshotMarker(index: 5, term: 2), through: 6) == entries(6...6, term: 2))
    }

    @Test func theLogOfARestoreDoesNotBeginWithAnEmptyStore() throws {
        try write {
            let founding = Entry(term: 1, index: 1, kind: .configurationChange, data: [1])
            _ = try $0.append(HardState(term: 1, vote: 1, commit: 1), [founding], sync: true)
            _ = try $0.saveSnapshotMarker(SnapshotMarker(index: 1, term: 1, confState: ConfState(voters: [1])))
        }
        #expect(throws: LogGap.restored) { try read(through: 1) }
    }
}
