import Bytes
import Host
import MVCC
import PageStore
import Simulation

@testable import Backup
@testable import ClusterAccess
@testable import CommandLine

/// The input describes a manifest, a timeline's head and files of changes. They are listed, pruned and restored.
///
/// Rows are compressed and digests are filled in here, so that the decoders behind them are reached. The full backup's content is
/// fixed: ``PageFileTarget`` covers page files.
struct BackupTarget: FuzzTarget {
    private enum Tag: UInt8 {
        case manifest, head
        /// The JSON line of a file of changes. It applies to the rows that follow.
        case header
        case rows
        case compressedRows
        /// A key below the etcd prefix, a newline, and the value.
        case kubernetesObject
    }

    private static let cluster = "9"
    private static let timeline: Int64 = 1
    private static let time: Int64 = 1_700_000_000
    private static let digestPlaceholder = Array("DIGEST".utf8)
    private static let kubernetesObjects = [
        // Its UID is "a", and its cluster IP "b".
        "services/specs/n/s\nk8s\0\u{12}\u{0a}\u{0a}\u{03}\u{2a}\u{01}a\u{12}\u{03}\u{1a}\u{01}b",
        "a.io/widgets/n/w\n" + #"{"kind":"Widget","metadata":{"uid":"w","ownerReferences":[{"uid":"a","controller":true}]}}"#,
        "pods/n/s-1\nk8s:enc:",
    ]

    private let manifest: BackupManifest
    private let fullBackup: [UInt8]
    private let changes: ChangeSegment

    init() throws {
        let history = try SampleHistory()
        let disk = FaultyDisk()
        let snapshot = history.earlyPageFile + [UInt8](repeating: 0, count: SnapshotFile.digestSize)
        disk.setContents("/snapshot", snapshot)
        let stored = try PackedFile.pack("/snapshot", to: "/packed", for: [], on: disk)
        fullBackup = disk.contents("/packed") ?? []
        let revision = try Self.rows(in: history.earlyPageFile).last?.revision ?? 0
        manifest = BackupManifest(
            id: "20231114-221320", time: Self.time, taken: Self.time, cluster: Self.cluster, revision: revision,
            plainBytes: snapshot.count, storedBytes: stored.size, sha256: stored.sha256, release: "1.0", timeline: Self.timeline)
        let rows = try Self.rows(in: history.pageFile).filter { $0.revision > revision }
        var changes = ChangeSegment(
            cluster: Self.cluster, timeline: Self.timeline, first: revision + 1, last: rows.last?.revision ?? 0)
        changes.rows = rows
        changes.moments = [
            .init(time: Self.time + 1, revision: changes.first), .init(time: Self.time + 9, revision: changes.last),
        ]
        changes.leases = [.init(id: 1, seconds: 600)]
        self.changes = changes
    }

    func seeds() throws -> [[UInt8]] {
        let head = BackupTimeline.Head(
            revision: changes.last, time: Self.time + 10,
            authChanges: [.init(after: Self.time, seen: Self.time + 1, state: "enabled 2")])
        let start =
            [
                InputPart(tag: Tag.manifest.rawValue, bytes: manifest.json.bytes()),
                InputPart(tag: Tag.head.rawValue, bytes: head.json.bytes()),
            ] + Self.kubernetesObjects.map { InputPart(tag: Tag.kubernetesObject.rawValue, bytes: Array($0.utf8)) }
        var compacted = changes
        compacted.compactRevision = changes.first
        return try [(changes, Tag.rows), (compacted, .rows), (changes, .compressedRows)].map { segment, tag in
            let file = try segment.encoded()
            let line = Array(file.prefix { $0 != UInt8(ascii: "\n") })
            let compressed = Array(file.dropFirst(line.count + 1))
            let header = Self.replacing(Array(FileDigest.text(compressed).utf8), with: Self.digestPlaceholder, in: line)
            let rows = tag == .rows ? try Zstandard.decompress(compressed, atMost: maximumLength) : compressed
            return InputPart.join(
                start + [InputPart(tag: Tag.header.rawValue, bytes: header), InputPart(tag: tag.rawValue, bytes: rows)])
        }
    }

    func run(_ input: [UInt8]) throws {
        let disk = FaultyDisk()
        let collection = BackupCollection(Self.cluster, in: DirectoryStorage("/backups", on: disk))
        let parts = InputPart.split(input)
        planNamespace(parts)
        try store(parts, in: collection.storage)
        _ = try? collection.expired(by: BackupRetention(), now: Self.time + 100 * 86_400) { _ in }
        for goal in [RestorationPoint.Goal.time(Self.time + 5), .revision(changes.first)] {
            let point = try? RestorationPoint.find(goal, from: nil, in: [collection])
            _ = (try? point?.text(), try? point?.authWarning())
        }
        let point = try RestorationPoint.find(.newest, from: nil, in: [collection])
        try BackupRestoration(point, on: disk).assemble(at: "/restored")
        guard point.revision > point.full.revision else { throw RejectedInputError(reason: "no changes were restored") }
    }

    private func planNamespace(_ parts: [InputPart]) {
        for part in parts where part.tag == Tag.kubernetesObject.rawValue {
            _ = KubernetesObject(Array(part.bytes.drop { $0 != UInt8(ascii: "\n") }.dropFirst()))?.document.bytes()
        }
        let objects = parts.filter { $0.tag == Tag.kubernetesObject.rawValue }.compactMap { part in
            let path = part.bytes.prefix { $0 != UInt8(ascii: "\n") }
            return KubernetesKey(path: String(decoding: path, as: UTF8.self)).map {
                ObjectSummary($0, value: Array(part.bytes.dropFirst(path.count + 1)))
            }
        }
        _ =
            NamespaceReport(plan: NamespacePlan(objects, into: .init()), prefix: [], raced: [], lostVolumes: [], isDryRun: true)
            .lines
    }

    private func store(_ parts: [InputPart], in storage: any BackupStorage) throws {
        try storage.write(fullBackup, as: manifest.fileName, of: Self.cluster)
        var header: [UInt8] = []
        for part in parts {
            switch Tag(rawValue: part.tag) {
            case .manifest: try storage.write(part.bytes, as: manifest.manifestName, of: Self.cluster)
            case .head: try storage.write(part.bytes, as: BackupTimeline.Head.fileName(Self.timeline), of: Self.cluster)
            case .header: header = part.bytes
            case .kubernetesObject: break
            case .rows: try storeChanges(header, try Zstandard.compress(part.bytes), in: storage)
            case .compressedRows, nil: try storeChanges(header, part.bytes, in: storage)
            }
        }
    }

    /// Under the name that belongs to the header.
    private func storeChanges(_ header: [UInt8], _ compressed: [UInt8], in storage: any BackupStorage) throws {
        let line = Self.replacing(Self.digestPlaceholder, with: Array(FileDigest.text(compressed).utf8), in: header)
        let file = line + [UInt8(ascii: "\n")] + compressed
        let name = (try? ChangeSegment(decoding: file, nil))?.fileName ?? changes.fileName
        try storage.write(file, as: name, of: Self.cluster)
    }

    private static func replacing(_ old: [UInt8], with new: [UInt8], in bytes: [UInt8]) -> [UInt8] {
        guard let start = bytes.indices.first(where: { bytes[$0...].starts(with: old) }) else { return bytes }
        return Array(bytes[..<start]) + new + bytes[(start + old.count)...]
    }

    private static func rows(in pageFile: [UInt8]) throws -> [ChangeSegment.Row] {
        let disk = FaultyDisk()
        disk.setContents("/db", pageFile)
        let pages = try PageFile.open(disk: disk, path: "/db").beginRead()
        defer { withExtendedLifetime(pages) {} }
        guard var cursor = try pages.bucket(BucketName.key.name)?.cursor() else { return [] }
        var rows: [ChangeSegment.Row] = []
        while try rows.isEmpty ? cursor.first() : cursor.next() {
            rows.append(.init(key: Array(cursor.key), value: Array(cursor.value)))
        }
        return rows
    }
}

extension Zstandard {
    fileprivate static func decompress(_ bytes: [UInt8], atMost limit: Int) throws(CommandFailure) -> [UInt8] {
        var decompressor = try Decompressor()
        var plain: [UInt8] = []
        try bytes.withBytes { (bytes) throws(CommandFailure) in
            try decompressor.take(bytes) { (piece) throws(CommandFailure) in
                guard piece.count <= limit - plain.count else { throw CommandFailure("it unpacks to more than \(limit) bytes") }
                plain += piece
            }
        }
        guard decompressor.isComplete else { throw CommandFailure("the compressed data ends too early") }
        return plain
    }
}
