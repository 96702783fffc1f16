import Bytes
import CommandLine
import DataFiles
import EtcdAPI
import MVCC
import PageStore
import Raft
import Records

/// Makes the storage of a stopped member that of another release. One transaction changes it: a crash leaves it as it was, or as it is to be.
struct StorageMigration {
    enum Outcome: Equatable {
        /// It is of that release already.
        case nothing
        case updated
        /// In spite of this.
        case forced(String)
    }

    let files: StoppedFiles
    let directory: DataDirectory
    let target: ClusterVersion
    var isForced = false

    /// The newest release whose storage is known.
    private static let newest = ClusterVersion(ClusterVersion.newest.major, ClusterVersion.newest.minor)

    /// Reads `3.6`.
    static func release(_ text: String) throws(CommandFailure) -> ClusterVersion {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count == 2 else { throw .usage("wrong target version format, expected \"X.Y\", got \(GoText.quoted(text))") }
        if let wrong = parts.first(where: { part in !part.utf8.allSatisfy { $0 >= 0x30 && $0 <= 0x39 } || Int(part) == nil }) {
            throw .usage(
                "failed to parse target version: strconv.ParseInt: parsing \(GoText.quoted(String(wrong))): invalid syntax")
        }
        let release = ClusterVersion(Int(parts[0]) ?? 0, Int(parts[1]) ?? 0)
        guard release >= ClusterVersion(3, 5) else {
            throw .usage("target version \"\(text)\" not supported. Minimal \"3.5\"")
        }
        return release
    }

    func run() throws(CommandFailure) -> Outcome {
        let file = try files.open(directory.pageFilePath, forWriting: true)
        defer { file.close() }
        do {
            let current = try storedRelease(file)
            if current == target { return .nothing }
            let log = try SavedLog(directory, on: RehearsalDisk(on: files.disk), pages: file.beginRead())
            let reason = refusal(from: current, log.replay.entries)
            if let reason, !isForced { throw CommandFailure(reason) }
            try store(file)
            return reason.map { .forced($0) } ?? .updated
        } catch {
            throw CommandFailure(reason: error)
        }
    }

    /// 3.6 and later say it; of 3.5 is what names the term of its newest entry, which earlier releases do not.
    private func storedRelease(_ file: PageFile) throws -> ClusterVersion {
        let pages: ReadTransaction = try file.beginRead()
        defer { withExtendedLifetime(pages) {} }
        let meta = try pages.bucket(BucketName.meta.name)
        if let bytes = try meta?.value(MetaKey.storageVersion), !bytes.isEmpty {
            return try ClusterVersion(parsing: String(decoding: bytes, as: UTF8.self))
        }
        guard let term = try meta?.value(MetaKey.term), term.contains(where: { $0 != 0 }) else {
            throw CommandFailure(
                "missing term information: the directory was last written by etcd 3.4; a 3.5 member must write a snapshot first")
        }
        return ClusterVersion(3, 5)
    }

    /// Why a member of the target could not go on with the directory.
    private func refusal(from current: ClusterVersion, _ entries: [Entry]) -> String? {
        let plan = "cannot create migration plan: "
        guard current.major == target.major else { return plan + "changing major storage version is not supported" }
        if max(current, target) > Self.newest {
            let step = target > current ? max(current, Self.newest).minor + 1 : current.minor
            return plan + "version \"\(ClusterVersion(target.major, step))\" is not supported"
        }
        guard target < current else { return nil }
        // Only these requests are newer than 3.5, and they name the release that they are of.
        let needed = entries.compactMap { entry -> ClusterVersion? in
            guard entry.kind == .normal, let request = try? InternalRaftRequest(outline: entry.data),
                case .downgradeVersionTest(let test) = request.request
            else { return nil }
            return max(ClusterVersion(3, 6), (try? ClusterVersion(parsing: test.ver)) ?? ClusterVersion(3, 6))
        }.max()
        guard let needed, target < needed else { return nil }
        return
            "cannot downgrade storage, WAL contains newer entries, as the target version (\(target)) is lower than the version (\(needed)) "
            + "detected from WAL logs"
    }

    private func store(_ file: PageFile) throws {
        let transaction = try file.beginWrite()
        let meta = try transaction.createBucketIfMissing(BucketName.meta.name)
        if target >= ClusterVersion(3, 6) {
            try meta.put(MetaKey.storageVersion, Array(target.description.utf8))
        } else {
            _ = try meta.delete(MetaKey.storageVersion)
        }
        try transaction.commit()
    }
}
