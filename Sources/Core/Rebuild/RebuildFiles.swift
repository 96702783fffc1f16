import Bytes
import Host
import Member
import Records

/// The files of a rebuild in a data directory. The member and the command both change them, and either may crash at any point.
public struct RebuildFiles: Sendable {
    private static let largestFile: Int = 1 << 20

    private let disk: any Disk
    private let directory: DataDirectory

    public init(_ disk: any Disk, _ directory: DataDirectory) { (self.disk, self.directory) = (disk, directory) }

    private var suspensionPath: String { directory.memberPath + "/suspension.json" }
    public static func recordPath(in directory: DataDirectory) -> String { directory.memberPath + "/rebuild.json" }

    /// Where the initiator prepares the new cluster's data.
    public var staged: DataDirectory { sibling("staged") }

    /// Where the old data goes.
    public func kept(by id: String) -> DataDirectory { sibling(OldData.before(id).name) }

    /// Inside the member's directory, because its unit can write nowhere else. A WAL on another disk stays there.
    private func sibling(_ name: String) -> DataDirectory {
        var wal: String = directory.walPath
        while wal.count > 1, wal.hasSuffix("/") { wal.removeLast() }
        return DataDirectory(
            directory.memberPath + "/" + name, walPath: wal == directory.memberPath + "/wal" ? nil : wal + "." + name)
    }

    public func suspension() throws(RebuildError) -> Suspension? { try read(suspensionPath, Suspension.init) }
    public func record() throws(RebuildError) -> RebuildRecord? { try read(Self.recordPath(in: directory), RebuildRecord.init) }

    /// The record of a command on this host that has replaced the cluster, but has not reported success.
    func unfinished() throws(RebuildError) -> RebuildRecord? {
        if let suspension = try suspension(), suspension.isOwn, case .replacing(let record, _) = suspension.state {
            return record
        }
        return try record().flatMap { $0.pendingArguments == nil ? nil : $0 }
    }

    var forkFailure: MemberFailure? { ForkRecord.failure(disk, directory) }

    func forgetFork() throws(RebuildError) {
        guard forkFailure != nil else { return }
        try locked {
            try disk.remove(ForkRecord.path(in: directory))
            try disk.syncDirectory(directory.snapshotPath)
        }
    }

    private var intentPath: String { directory.memberPath + "/restore.json" }

    func intent() throws(RebuildError) -> RestoreIntent? { try read(intentPath, RestoreIntent.init) }

    func store(_ intent: RestoreIntent?) throws(RebuildError) {
        try locked {
            if let intent { return try write(intent.json.bytes(), to: intentPath) }
            guard try disk.exists(intentPath) else { return }
            try disk.remove(intentPath)
            try disk.syncDirectory(directory.memberPath)
        }
    }

    /// Adds predecessors that this member has learned of elsewhere, and returns the result. They replace a corrupt record.
    @discardableResult
    public func merge(_ known: RebuildRecord?, in cluster: UInt64) throws(RebuildError) -> RebuildRecord? {
        func merged(_ present: RebuildRecord?) -> RebuildRecord? { (present ?? known)?.merging(known, in: cluster) }
        func intact() throws(RebuildError) -> RebuildRecord? {
            do { return try record() } catch {
                guard known != nil, error.diskError == nil else { throw error }
                return nil
            }
        }
        let present: RebuildRecord? = try intact()
        guard merged(present) != present else { return present }
        return try locked {
            let record: RebuildRecord? = merged(try intact())
            if let record { try write(record.json.bytes(), to: Self.recordPath(in: directory)) }
            return record
        }
    }

    /// Under the lock, because the command may replace the data at any moment.
    public func suspendedReport() throws(RebuildError) -> RebuildReport {
        try locked {
            guard try suspension()?.state == .waiting else { throw RebuildError("the suspension is over", isTemporary: true) }
            return try RebuildReport(stopped: directory, on: disk)
        }
    }

    /// Adds what these files hold, after carrying out the request. The member must then stop, if it runs.
    public func completing(_ report: RebuildReport, after request: SuspendRequest? = nil) throws(RebuildError) -> RebuildReport {
        if let request {
            guard request.suspension.cluster == report.cluster, request.suspension.member == report.member else {
                throw RebuildError("the request is for another member")
            }
            try change(from: request.replaces, to: request.suspension)
        }
        var result: RebuildReport = report
        (result.suspension, result.record) = (try suspension(), try record())
        return result
    }

    /// Fails unless the suspension with the ID `expected` is still waiting, or there is none and `expected` is empty.
    public func change(from expected: String, to new: Suspension?) throws(RebuildError) {
        try locked {
            let present: Suspension? = try suspension()
            guard present != new else { return }
            guard (present?.id ?? "") == expected, (present?.state ?? .waiting) == .waiting else {
                throw RebuildError("another command has changed this member meanwhile", isTemporary: true)
            }
            guard let new else { return try removeSuspension() }
            try write(new.json.bytes(), to: suspensionPath)
        }
    }

    public func finishRecord() throws(RebuildError) {
        try locked {
            if let record = try record() { try write(record.finished.json.bytes(), to: Self.recordPath(in: directory)) }
        }
    }

    public func removeStaged() throws(RebuildError) {
        try locked {
            if case .replacing? = try suspension()?.state { return }
            for path in [staged.walPath, staged.path] { try disk.removeTree(path) }
        }
    }

    /// Carries out a suspension in the state `replacing`, if there is one.
    public func finishReplacing() throws(RebuildError) {
        try locked {
            guard let suspension = try suspension(), case .replacing(let record, let replacement) = suspension.state else {
                return
            }
            let old: DataDirectory = kept(by: suspension.id)
            try disk.createDirectory(old.memberPath, permissions: 0o700)
            for path in [old.path, directory.memberPath] { try disk.syncDirectory(path) }
            let paths: [(DataDirectory) -> String] = [
                \.walPath, \.snapshotPath, \.originPath, ReplacementRecord.path, Self.recordPath,
            ]
            for path in paths { try SetAside.move(path(directory), to: path(old), .isDone, on: disk) }
            if let replacement {
                try write(replacement.json, to: ReplacementRecord.path(in: directory))
            } else {
                for path in paths.prefix(2) { try SetAside.move(path(staged), to: path(directory), .isDone, on: disk) }
                try disk.removeTree(staged.path)
            }
            try write(record.json.bytes(), to: Self.recordPath(in: directory))
            try removeSuspension()
        }
    }

    private func removeSuspension() throws(DiskError) {
        try disk.remove(suspensionPath)
        try disk.syncDirectory(directory.memberPath)
    }

    private func locked<Value>(_ body: () throws -> Value) throws(RebuildError) -> Value {
        do {
            let lock: any DiskFile = try disk.open(directory.memberPath + "/rebuild.lock", .readWriteCreating(permissions: 0o600))
            defer { lock.close() }
            guard try lock.tryLock(.flockExclusive) else {
                throw RebuildError("the member's files are being changed", isTemporary: true)
            }
            return try body()
        } catch {
            throw error as? RebuildError ?? RebuildError("\(error)", causedBy: error)
        }
    }

    private func read<Value>(_ path: String, _ decode: (JSON) -> Value?) throws(RebuildError) -> Value? {
        let bytes: [UInt8]?
        do { bytes = try disk.contents(of: path, limit: Self.largestFile) } catch {
            // Another process may have removed it since the check for its existence.
            if (try? disk.exists(path)) == false { return nil }
            throw RebuildError("\(error)", causedBy: error)
        }
        guard let bytes else { return nil }
        guard let value = (try? JSON(parsing: bytes)).flatMap(decode) else { throw RebuildError("\(path) is corrupt") }
        return value
    }

    private func write(_ bytes: [UInt8], to path: String) throws(DiskError) {
        try disk.replace(path, with: bytes, in: directory.memberPath)
    }
}
