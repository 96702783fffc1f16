import Bytes
import Host
import Raft

/// What a member knew at a sync.
struct SyncState: Equatable, Sendable {
    var term: Term = 0
    var vote: MemberID = 0
    /// Of `term`; 0 if it is unknown.
    var leader: MemberID = 0
    /// Every sync writes a slot, so nothing was acknowledged after the newest one.
    var isComplete: Bool = false
}

/// One record of a segment's trailer. docs/design/lost-records.md has the format.
struct TrailerSlot: Sendable {
    /// There are two places of each kind, which take turns, so that a power cut cannot destroy both.
    enum Place: Int, CaseIterable {
        // The raw value is the first page.
        case firstCopy = 0
        case firstParity = 1
        case previousSegment = 3
        case secondCopy = 5
        case secondParity = 6

        var isCopy: Bool { self == .firstCopy || self == .secondCopy }
        fileprivate var wordCount: Int { BlockParity.wordCount * (isCopy ? 1 : 2) }
    }

    private static let headWords: Int = 10
    /// Zeros must not pass for a slot.
    private static let checksumSeed: UInt32 = 0x5154_5231
    /// Bytes that fit into one page with the head.
    static let largestCopy: Int = WriteAheadLog.pageSize - headWords * 8

    var place: Place
    var serial: UInt64
    var state: SyncState
    /// From the last entry of the previous sync to the last one of this sync, which may not have finished.
    var lastIndexes: ClosedRange<LogIndex>
    var end: Int
    var parity: BlockParity

    func write(to file: any DiskFile, trailerOffset: Int) throws(DiskError) {
        let head: [UInt64] = [
            0, serial, state.term, state.vote, state.leader, state.isComplete ? 1 : 0, lastIndexes.lowerBound,
            lastIndexes.upperBound, UInt64(parity.start), UInt64(end),
        ]
        var words: [UInt64] = Array(repeating: 0, count: place.wordCount)
        let body: ArraySlice<UInt64> = parity.words.prefix(place.wordCount - Self.headWords)
        words.replaceSubrange(0..<Self.headWords, with: head.map { ~$0.littleEndian })
        words.replaceSubrange(Self.headWords..<Self.headWords + body.count, with: body)
        words[0] = Self.checksum(of: words)
        // The buffer is only lent for the duration of the write.
        try words.withUnsafeBufferPointer { (words) throws(DiskError) in
            try file.writeUnmeasured(UnsafeRawBufferPointer(words), at: trailerOffset + place.rawValue * WriteAheadLog.pageSize)
        }
    }

    private static func checksum(of words: [UInt64]) -> UInt64 {
        // The buffer is only read inside the closure.
        ~UInt64(words.dropFirst().withUnsafeBytes { CRC32C.update(checksumSeed, $0) }).littleEndian
    }
}

extension TrailerSlot {
    /// nil if the place is unused or damaged.
    init?(_ place: Place, in file: any DiskFile, trailerOffset: Int) throws(DiskError) {
        var words: [UInt64] = Array(repeating: 0, count: place.wordCount)
        do throws(DiskError) {
            // The buffer is only lent for the duration of the read.
            _ = try words.withUnsafeMutableBufferPointer { (words) throws(DiskError) in
                try file.read(at: trailerOffset + place.rawValue * WriteAheadLog.pageSize, into: .init(words))
            }
        } catch {
            if error.isFailedRead { return nil }
            throw error
        }
        let head: [UInt64] = words.prefix(Self.headWords).map { UInt64(littleEndian: ~$0) }
        guard words[0] == Self.checksum(of: words), head[6] <= head[7], head[7] < LogIndex.unreachable,
            let start = Int(exactly: head[8]), let end = Int(exactly: head[9]), start <= end, (start | end) % 8 == 0,
            place.isCopy ? end - start <= Self.largestCopy : start == 0
        else { return nil }
        self.init(
            place: place, serial: head[1],
            state: SyncState(term: head[2], vote: head[3], leader: head[4], isComplete: head[5] == 1),
            lastIndexes: head[6]...head[7], end: end,
            parity: BlockParity(from: start, words: words.dropFirst(Self.headWords).prefix(BlockParity.wordCount)))
    }
}
