import Host
import Member
import Records
import Simulation

/// Damages the files of one stopped member at a time, and acts as its operator if it cannot recover by itself.
final class DamageDriver {
    private static let sectorSize = 512
    /// A dispute between a member and a copy of another one takes an operator.
    private static let operatorDelay = Instant.Span.seconds(25)

    private unowned let cluster: SimulatedCluster
    private var damaged: (member: SimulatedMember, since: Instant)?

    init(_ cluster: SimulatedCluster) { self.cluster = cluster }

    var isIdle: Bool { damaged == nil }

    /// Flips one bit of the page file, or of the log's last segment, or zeroes one of that segment's sectors. Then starts the member.
    func strike(_ member: SimulatedMember, _ damage: Fault.Damage, at number: Int) throws {
        guard let lastIndex = member.process?.member.lastLogIndex else { return }
        try cluster.stop(member.id, .kept)
        let directory = DataDirectory("/data")
        let segment = (try? member.disk.list(directory.walPath).last { $0.hasSuffix(".wal") }) ?? ""
        let path = damage == .pageFileBit ? directory.pageFilePath : directory.walPath + "/" + segment
        guard var bytes = member.disk.contents(path), let last = bytes.lastIndex(where: { $0 != 0 }) else { return }
        var offset = number % (last + 1)
        // Most of a page file is free space or zeros: prefer the bytes that mean something.
        if damage == .pageFileBit, number % 4 > 0 { offset = bytes[offset...].firstIndex { $0 != 0 } ?? offset }
        let looksTorn = damage != .pageFileBit && offset + Self.sectorSize >= Self.startOfLastWrites(in: bytes)
        if damage == .logSector {
            let start = offset / Self.sectorSize * Self.sectorSize
            for position in start..<min(start + Self.sectorSize, bytes.count) { bytes[position] = 0 }
        } else {
            bytes[offset] ^= 1 << UInt8(number / 4 % 8)
        }
        member.disk.setContents(path, bytes)
        cluster.say { "m\(member.id): \(damage) at offset \(offset) of \(path)" }
        cluster.counts.damagedFiles += 1
        damaged = (member, cluster.now)
        member.isExpectedToFail = true
        member.wasDamaged = true
        member.hasDamagedPageFile = damage == .pageFileBit
        // Its last writes may hold a term. It is replaced below, before it sends anything.
        if looksTorn { cluster.observer?.wiped(member) }
        try cluster.start(member.id)
        guard damage != .pageFileBit else { return }
        // No member can tell damage to its last writes from a crash, so there an operator who knows better steps in.
        guard !looksTorn, let process = member.process else {
            member.isAwaitingReplacement = true
            return try cluster.stop(member.id)
        }
        guard process.member.lastLogIndex >= lastIndex else {
            throw Violation(
                "durability", "m\(member.id) starts with a log up to \(process.member.lastLogIndex), not \(lastIndex)")
        }
        finish(member)
    }

    /// The offset of the last entry after which the segment shows a completed batch and a further record.
    private static func startOfLastWrites(in segment: [UInt8]) -> Int {
        var (offset, lastEntry, entryBeforeState, start) = (0, 0, 0, 0)
        while offset + 10 <= segment.count, segment[offset..<offset + 8].contains(where: { $0 != 0 }) {
            start = entryBeforeState
            switch LogRecordKind(rawValue: UInt64(segment[offset + 9])) {
            case .entry: lastEntry = offset
            case .hardState: entryBeforeState = lastEntry
            default: break
            }
            let length = segment[offset..<offset + 7].reversed().reduce(0) { $0 << 8 | Int($1) }
            offset += 8 + (length + 7) / 8 * 8
        }
        return start
    }

    /// Returns a member that has to be replaced.
    func supervise() throws -> SimulatedMember? {
        guard let (member, since) = damaged, member.recovery == nil else { return nil }
        let isOverdue = cluster.now - since > Self.operatorDelay
        if member.isRunning, !member.hasDamagedPageFile {
            finish(member)
        } else if member.isRunning, member.isVerified {
            // The damage is in no data that clients can read. Damaged structure might still stop the member, or a member that copies it.
            member.hasDamagedPageFile = (try? member.process?.committer.file.beginRead().check().isSound) != true
            guard member.hasDamagedPageFile else { return nil }
            try cluster.stop(member.id)
            try cluster.recover(member, from: .store("its structure is damaged"))
        } else if isOverdue || member.isAwaitingReplacement {
            finish(member)
            return member
        } else {
            try cluster.start(member.id)
        }
        return nil
    }

    private func finish(_ member: SimulatedMember) {
        member.isExpectedToFail = false
        damaged = nil
    }
}
