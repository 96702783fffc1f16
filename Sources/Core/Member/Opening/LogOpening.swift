import Host
import Raft
import Records
import WAL

/// Creates, repairs and opens a member's WAL, and records if its end may be lost.
struct LogOpening {
    private let disk: any Disk
    private let directory: DataDirectory
    private let progress: (OpeningProgress) -> Void
    private let trustsEnd: Bool
    private var options: WriteAheadLog.Options
    /// What the last attempt has read, if the other files prove that entries are missing from it.
    private(set) var shortLog: Replay?

    init(_ member: MemberOpening) {
        disk = member.disk
        directory = member.directory
        progress = member.progress
        trustsEnd = member.settings.seededBug == .trustedLogEnd
        options = WriteAheadLog.Options(segmentSize: member.segmentSize, syncs: member.syncs)
        options.zeroedAhead = min(256 << 10, member.segmentSize / 4)
        // Without syncs, a trailer would prove nothing.
        options.keepsTrailer = member.syncs && !trustsEnd
    }

    /// - Parameter formerPeers: set if these members know this one as having run.
    func create(_ metadata: LogMetadata, formerPeers: [MemberRecord]?) throws(MemberFailure) -> WriteAheadLog {
        do { try formerPeers.map(AbstentionRecord.init(emptiedAmong:))?.write(disk, directory) } catch { throw .disk(error) }
        do { return try WriteAheadLog.create(disk, directory.walPath, metadata: metadata.encoded(), options: options) } catch {
            throw Self.failure(error)
        }
    }

    /// Restores a damaged block from the trailer.
    func repair(_ segment: WriteAheadLog.RepairableSegment) throws(MemberFailure) -> OpenedMember.Notice? {
        do { return try WriteAheadLog.repair(segment, disk, directory.walPath).map(OpenedMember.Notice.logRepaired) } catch {
            throw Self.failure(error)
        }
    }

    mutating func open(from marker: SnapshotMarker, _ completeness: LogCompleteness) throws(MemberFailure) -> WriteAheadLog {
        var rejected: Replay?
        defer { shortLog = rejected }
        func contradiction(of replay: Replay) -> String? {
            let reason: String? = completeness.contradiction(of: replay, from: marker.index)
            if reason != nil { rejected = replay }
            return reason
        }
        do {
            return try WriteAheadLog.open(
                disk, directory.walPath, from: marker, options: options, contradiction: contradiction, recordDoubt: record,
                progress: { [progress] in progress(.replayed($0)) })
        } catch { throw Self.failure(error) }
    }

    private func record(_ doubt: Doubt) throws(DiskError) {
        if !trustsEnd { try AbstentionRecord.add(doubt, disk, directory) }
    }

    private static func failure(_ error: WALError) -> MemberFailure {
        if case .locked = error { .locked("write-ahead log: \(error)") } else { .log(error) }
    }
}
