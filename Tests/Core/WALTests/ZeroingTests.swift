import Raft
import Simulation
import Testing

@testable import WAL

@Suite struct ZeroingTests {
    private func written(zeroedAhead: Int, count: LogIndex, size: Int) throws -> FaultyDisk {
        let disk = try emptyDisk()
        var options = WriteAheadLog.Options(segmentSize: 100_000)
        options.zeroedAhead = zeroedAhead
        var log = try WriteAheadLog.create(disk, logPath, metadata: metadata, options: options)
        for index in 1...count { try log.append(nil, entries(index...index, term: 1, size: size), sync: true) }
        try log.close()
        return disk
    }

    private func zeroedOffsets(_ disk: FaultyDisk) -> [Int?] {
        disk.trace.filter { $0.operation == "write" && $0.count == 16 << 10 }.map(\.offset)
    }

    @Test func eachRangeIsZeroedOnce() throws {
        #expect(zeroedOffsets(try written(zeroedAhead: 16 << 10, count: 15, size: 1_900)) == [4 << 10, 24 << 10])
    }

    @Test func largeBatchesAreNotWrittenTwice() throws {
        #expect(zeroedOffsets(try written(zeroedAhead: 16 << 10, count: 15, size: 3_000)).isEmpty)
    }

    @Test func aZeroedPageIsWrittenWholeBeforeItsFirstRecord() throws {
        let trace = try written(zeroedAhead: 16 << 10, count: 9, size: 1_900).trace
        let pages = trace.filter { $0.operation == "write" && $0.count == 4 << 10 }.map(\.offset)
        #expect(pages == [4 << 10, 8 << 10, 12 << 10, 16 << 10])
    }

    @Test func theWholePageIsTheKernels() throws {
        let disk = try emptyDisk()
        disk.setCachePageSize(64 << 10)
        var options = WriteAheadLog.Options(segmentSize: 1 << 20)
        options.zeroedAhead = 256 << 10
        var log = try WriteAheadLog.create(disk, logPath, metadata: metadata, options: options)
        try log.append(nil, entries(1...1, term: 1), sync: true)
        let before = disk.trace.count
        for index in LogIndex(2)...130 { try log.append(nil, entries(index...index, term: 1, size: 1_900), sync: true) }
        try log.close()
        let zeros = disk.trace.dropFirst(before).filter { $0.operation == "write" && $0.count ?? 0 >= 4 << 10 }
        #expect(zeros.map(\.offset) == [64 << 10, 128 << 10, 192 << 10])
        #expect(zeros.allSatisfy { $0.count == 64 << 10 })
        #expect(try replay(disk).entries.count == 130)
    }

    @Test func theSegmentsKeepTheirContentAndSize() throws {
        let plain = try written(zeroedAhead: 0, count: 285, size: 1_000)
        let zeroed = try written(zeroedAhead: 16 << 10, count: 285, size: 1_000)
        let names = try plain.list(logPath)
        #expect(try names.count == 3 && zeroed.list(logPath) == names)
        for name in names { #expect(zeroed.contents("\(logPath)/\(name)") == plain.contents("\(logPath)/\(name)")) }
    }
}
