import Host
import Raft
import Records
import WAL

/// Replaces a member that has lost needed records, before it starts (`--auto-replace`). The leader removes the old ID and adds a learner
/// at the same addresses. Only then do the files move. It has no clock and no sockets, and holds the page file's lock while it exists.
public final class SelfReplacement {
    public enum Step {
        /// To be answered by ``handle(_:unixSeconds:)``. With `isCheck`, the leader changes nothing.
        case request(to: MemberRecord, isCheck: Bool, after: Instant.Span)
        case done(oldFiles: [String])
        case giveUp(reason: String)
    }

    /// What a record outside the data directory says.
    public struct Recorded {
        public let identity: LogMetadata
        let members: [MemberRecord]

        public init(_ identity: LogMetadata, members: [MemberRecord]) { (self.identity, self.members) = (identity, members) }
    }

    private let disk: any Disk
    private let directory: DataDirectory
    private var lockedFile: (any DiskFile)?
    public private(set) var record = ReplacementRecord(cluster: 0, old: MemberRecord(id: 0), others: [])
    /// The record is saved only once the leader is ready. Until then, a removal is an operator's, and is final.
    private var isSaved: Bool = false
    private var position: Int = 0
    /// What the replacement is waiting for.
    public private(set) var obstacle: String = "looking for the leader"

    public init(_ disk: any Disk, _ directory: DataDirectory) { (self.disk, self.directory) = (disk, directory) }

    deinit { lockedFile?.close() }

    /// An empty file has the time of each replacement in its name, where no bad block of its own can reach it.
    private static let timePrefix: String = "replaced-at-"

    public func begin(_ recorded: Recorded?, unixSeconds: Int64) throws(MemberFailure) -> Step {
        let stored: [MemberRecord] = directory.storedMembers(on: disk)
        if (try? disk.exists(directory.pageFilePath)) != false { lockedFile = try directory.lockPageFile(on: disk) }
        let previous: ReplacementRecord? = try ReplacementRecord.read(disk, directory)
        if let previous, previous.newID == nil {
            (record, isSaved) = (previous, true)
            return request(after: .seconds(0))
        }
        let members: [MemberRecord] = stored.isEmpty ? recorded?.members ?? [] : stored
        guard let identity = WriteAheadLog.salvageMetadata(disk, directory.walPath) ?? recorded?.identity, !members.isEmpty else {
            return .giveUp(reason: "its ID or the list of members cannot be read")
        }
        guard let own = members.first(where: { $0.id == identity.member }) else {
            return .giveUp(reason: "it is not a member of the cluster")
        }
        let elapsed: Int64? = try secondsSinceLastReplacement(unixSeconds)
        if let reason = RecoveryPolicy.obstacleToReplacement(of: own, among: members, secondsSinceLast: elapsed) {
            return .giveUp(reason: reason)
        }
        record = ReplacementRecord(cluster: identity.cluster, old: own, others: members.filter { $0.id != own.id })
        record.isAutomatic = true
        // A successor that was damaged before its promotion.
        if let previous, previous.newID == own.id, previous.promotes { record.promotes = true }
        return request(after: .seconds(0))
    }

    public func handle(_ response: SeatResponse, unixSeconds: Int64) throws(MemberFailure) -> Step {
        switch response {
        case .unavailable(let reason):
            position += 1
            obstacle =
                "looking for the leader; \(reason); if the quorum is lost for good, stop this member, and run quorate recover on an intact one"
            return request(after: .milliseconds(position < record.others.count ? 0 : 500))
        case .deferred(let reason):
            obstacle = reason
            return request(after: .milliseconds(500))
        case .proceed:
            if !isSaved { try write(record.json, to: ReplacementRecord.path(in: directory)) }
            (isSaved, obstacle) = (true, "changing the membership")
            return request(after: .milliseconds(10))
        case .refused(let reason): return .giveUp(reason: reason)
        case .seated(let id):
            try write([], to: "\(directory.memberPath)/\(Self.timePrefix)\(unixSeconds)")
            let kept: [String]
            do { kept = try directory.setAside(of: record.oldID, on: disk) } catch { throw .disk(error) }
            record.newID = id
            try write(record.json, to: ReplacementRecord.path(in: directory))
            return .done(oldFiles: kept)
        }
    }

    private func request(after pause: Instant.Span) -> Step {
        guard !record.others.isEmpty else { return .giveUp(reason: "it knows no other member") }
        return .request(to: record.others[position % record.others.count], isCheck: !isSaved, after: pause)
    }

    private func secondsSinceLastReplacement(_ now: Int64) throws(MemberFailure) -> Int64? {
        let names: [String]
        do { names = try disk.list(directory.memberPath).filter { $0.hasPrefix(Self.timePrefix) } } catch { throw .disk(error) }
        // A clock that was set back must neither lift the limit nor extend it for ever.
        return names.compactMap { UInt32($0.dropFirst(Self.timePrefix.count)) }.map { abs(now - Int64($0)) }.min()
    }

    private func write(_ bytes: [UInt8], to path: String) throws(MemberFailure) {
        do { try disk.replace(path, with: bytes, in: directory.memberPath) } catch { throw .disk(error) }
    }
}
