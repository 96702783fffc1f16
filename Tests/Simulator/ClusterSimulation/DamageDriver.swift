import Host
import Member
import Raft
import Records
import Simulation

/// Damages the files of one stopped member at a time, and acts as its operator if it cannot recover by itself.
final class DamageDriver {
    private static let directory = DataDirectory("/data")
    private static let sectorSize = 512
    private static let blockSize: Int = 4_096
    /// A dispute between a member and a copy of another one takes an operator.
    private static let operatorDelay = Instant.Span.seconds(25)

    private unowned let cluster: SimulatedCluster
    private var damaged: (member: SimulatedMember, since: Instant)?
    private var isPreparing: Bool = false
    /// An earlier version of each member's page file.
    private var images: [MemberID: [UInt8]] = [:]
    private var nextImages = Instant(nanoseconds: 0)

    init(_ cluster: SimulatedCluster) { self.cluster = cluster }

    var isIdle: Bool { damaged == nil && !isPreparing }

    /// Damages the page file or the log's last segment, and starts the member. In the log, it flips a bit, or zeroes a sector or the last block.
    func strike(_ member: SimulatedMember, _ damage: Fault.Damage, at number: Int) throws {
        guard damage == .logEnd, number % 3 > 0 else { return try strikeNow(member, damage, at: number) }
        // A page file that has the last entries would prove their loss.
        isPreparing = true
        member.pageDelay = .seconds(1)
        cluster.schedule(after: .milliseconds(400)) { [unowned self] in
            isPreparing = false
            member.pageDelay = .seconds(0)
            try strikeNow(member, damage, at: number)
        }
    }

    private func strikeNow(_ member: SimulatedMember, _ damage: Fault.Damage, at number: Int) throws {
        guard let lastIndex = member.process?.member.lastLogIndex else { return }
        try cluster.stop(member.id, .kept)
        guard damage != .pageFile else { return try strikePageFile(of: member, at: number) }
        let segment = (try? member.disk.list(Self.directory.walPath).last { $0.hasSuffix(".wal") }) ?? ""
        let path = Self.directory.walPath + "/" + segment
        guard var bytes = member.disk.contents(path), case let end = WALImage.endOfRecords(in: bytes), end > 0 else { return }
        let offset = damage == .logEnd ? end - 1 : number % end
        if damage == .logBit {
            bytes[offset] ^= 1 << UInt8(number / 4 % 8)
        } else {
            let size = damage == .logEnd && number % 2 == 0 ? Self.blockSize : Self.sectorSize
            let start = offset / size * size
            for position in start..<min(start + size, bytes.count) { bytes[position] = 0 }
        }
        member.disk.setContents(path, bytes)
        cluster.say { "m\(member.id): \(damage) at offset \(offset) of \(path)" }
        begin(member)
        try cluster.start(member.id)
        guard let process = member.process else {
            guard cluster.members.count(where: { !$0.isGone }) > 1 else {
                throw Violation("durability", "the only member does not start: \(member.failure ?? "")")
            }
            member.isAwaitingReplacement = true
            return try cluster.stop(member.id)
        }
        guard process.member.lastLogIndex >= lastIndex || process.member.status.abstention != nil else {
            throw Violation(
                "durability", "m\(member.id) votes with a log up to \(process.member.lastLogIndex), not \(lastIndex)")
        }
    }

    /// The member comes back under its old ID.
    func empty(_ member: SimulatedMember) throws {
        try cluster.empty(member.id)
        begin(member)
        try cluster.start(member.id)
    }

    private func begin(_ member: SimulatedMember) {
        cluster.counts.damagedFiles += 1
        damaged = (member, cluster.now)
        member.isExpectedToFail = true
        member.wasDamaged = true
    }

    /// Checksums have to catch a flipped bit, zeros or an earlier version of a page. Only a comparison finds a falsified value.
    private func strikePageFile(of member: SimulatedMember, at number: Int) throws {
        let path = Self.directory.pageFilePath
        guard var bytes = member.disk.contents(path), let last = bytes.lastIndex(where: { $0 != 0 }) else { return }
        // Most of a page file is free space or zeros: prefer the bytes that mean something.
        let offset = bytes[(number % (last + 1))...].firstIndex { $0 != 0 } ?? last
        let start = offset / cluster.options.pageSize * cluster.options.pageSize
        let page = start..<min(start + cluster.options.pageSize, bytes.count)
        let kind = number % 4
        switch kind {
        case 0:
            try member.falsifyValues { row, value in if row == number / 4 % 8, !value.isEmpty { value[value.count - 1] ^= 1 } }
        case 1: bytes[offset] ^= 1 << UInt8(number / 4 % 8)
        case 2: bytes.replaceSubrange(page, with: repeatElement(0, count: page.count))
        default: if let old = images[member.id], old.count >= page.upperBound { bytes[page] = old[page] }
        }
        if kind != 0 { member.disk.setContents(path, bytes) }
        cluster.say { "m\(member.id): damage of kind \(kind) at offset \(offset) of \(path)" }
        begin(member)
        member.hasDamagedPageFile = true
        try cluster.start(member.id)
        // If it starts, the damage is in nothing that it uses, and all checks apply again.
        if kind != 0, member.isRunning { member.hasDamagedPageFile = !isSound(member) }
    }

    /// False for a damaged meta page, until a commit has overwritten it.
    private func isSound(_ member: SimulatedMember) -> Bool {
        (try? member.process?.committer.file.beginRead().check().isSound) == true
    }

    /// Returns a member that has to be replaced.
    func supervise() throws -> SimulatedMember? {
        if cluster.now >= nextImages {
            for member in cluster.members { images[member.id] = member.disk.contents(Self.directory.pageFilePath) }
            nextImages = cluster.now + .seconds(3)
        }
        guard let (member, since) = damaged, member.recovery == nil else { return nil }
        let isOverdue = cluster.now - since > Self.operatorDelay
        if member.isRunning, !member.hasDamagedPageFile {
            if member.published?.status.isReady == true { finish(member) }
        } else if member.isRunning, member.isVerified {
            // The value is in no revision that clients can read.
            member.hasDamagedPageFile = !isSound(member)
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
