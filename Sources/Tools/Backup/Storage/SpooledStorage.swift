import Bytes
import CommandLine
import Host

/// A distant storage with a directory of this host before it. Changes are written into that directory, where they are safe at once, and are
/// sent on from there. So an outage of the storage neither loses them nor holds them up.
///
/// Each destination has its own directory below `spool-dir`, which may also hold local backups.
final class SpooledStorage: BackupStorage {
    private let distant: any BackupStorage
    private let spool: DirectoryStorage
    /// `spool-dir` itself, where earlier releases left their unsent changes.
    private let parent: DirectoryStorage
    private let disk: any Disk
    private let keys: BackupKeys
    /// Clusters of which `parent` has nothing left to send.
    private var drained: Set<String> = []
    /// While the storage forbids overwriting: the head that was last stored as a version, and how many have been dropped since.
    private var lastVersion: (timeline: Int64, authChanges: [AuthChange], dropped: Int)?

    /// Every version stays in the bucket, and makes listings longer.
    private static let headsPerVersion = 6

    /// Of a head that is on its way, while newer ones take its name.
    private static let leaving = ".leaving"
    private static let prefix = ".spool-"

    init(_ distant: any BackupStorage, spool root: String, on disk: any Disk, keys: BackupKeys = BackupKeys()) {
        self.distant = distant
        self.disk = disk
        self.keys = keys
        spool = DirectoryStorage(Self.directory(for: distant.place, in: root), on: disk)
        parent = DirectoryStorage(root, on: disk)
    }

    static func directory(for destination: String, in root: String) -> String {
        let normalized = destination.split(separator: "/").joined(separator: "/")
        return root + "/" + prefix + FileDigest.text(Array(normalized.utf8)).prefix(16)
    }

    /// The spool directories below `root` that hold unsent changes.
    static func unsent(in root: String, on disk: any Disk) -> [String] {
        ((try? disk.list(root)) ?? []).filter { $0.hasPrefix(prefix) }.map { root + "/" + $0 }.filter { path in
            let spool = DirectoryStorage(path, on: disk)
            let names = ((try? spool.clusters()) ?? []).flatMap { (try? spool.names(of: $0)) ?? [] }
            return names.contains { ChangeSegment.place(of: $0) != nil }
        }
    }

    var place: String { distant.place }

    func clusters() throws(CommandFailure) -> [String] { try distant.clusters() }

    func names(of cluster: String) throws(CommandFailure) -> [String] {
        // Whoever only reads need not be allowed to see this host's directory. It is looked at first, as files go from here to there.
        let (here, orphans) = ((try? waiting(of: cluster)) ?? [], orphans(of: cluster))
        let names = Set(try distant.names(of: cluster))
        let inherited = inherited(orphans, by: names).flatMap { timeline in
            timeline.changes.map { ChangeSegment.fileName($0.lowerBound, $0.upperBound, of: timeline.id) }
        }
        return names.union(here).union(inherited).sorted()
    }

    func contains(_ name: String, of cluster: String) throws(CommandFailure) -> Bool { try distant.contains(name, of: cluster) }

    func size(of name: String, of cluster: String) throws(CommandFailure) -> Int? { try distant.size(of: name, of: cluster) }

    private func waiting(of cluster: String) throws(CommandFailure) -> [String] {
        try spool.names(of: cluster).filter { ChangeSegment.place(of: $0) != nil }.sorted()
    }

    /// Timelines in `spool-dir` itself that have no full backup there, and so are not local backups.
    private func orphans(of cluster: String) -> [BackupTimeline] {
        guard !drained.contains(cluster) else { return [] }
        return ((try? BackupCollection(cluster, in: parent).contents().timelines) ?? []).filter(\.fulls.isEmpty)
    }

    /// Those that an earlier release was sending to this destination.
    private func inherited(_ orphans: [BackupTimeline], by distantNames: Set<String>) -> [BackupTimeline] {
        orphans.filter { distantNames.contains(BackupTimeline.Head.fileName($0.id)) }
    }

    /// A name determines the changes in a file, so any copy will do.
    private func openLocally(_ name: String, of cluster: String) -> (any DiskFile)? {
        guard ChangeSegment.place(of: name) != nil else { return nil }
        return (try? disk.open(spool.directory(of: cluster) + "/" + name, .readOnly))
            ?? (try? disk.open(parent.directory(of: cluster) + "/" + name, .readOnly))
    }

    func read(
        _ name: String, of cluster: String, _ take: (UnsafeRawBufferPointer) throws(CommandFailure) -> Void
    ) throws(CommandFailure) {
        if let file = openLocally(name, of: cluster) {
            defer { file.close() }
            return try FilePieces.read(file, take)
        }
        try distant.read(name, of: cluster, take)
    }

    func prefetch(_ names: [String], of cluster: String) { distant.prefetch(names, of: cluster) }

    func write(_ bytes: [UInt8], as name: String, of cluster: String) throws(CommandFailure) {
        try distant.write(bytes, as: name, of: cluster)
    }

    func replace(_ bytes: [UInt8], as name: String, of cluster: String) throws(CommandFailure) -> Bool {
        try distant.replace(bytes, as: name, of: cluster)
    }

    func waitingBytes(of cluster: String) throws(CommandFailure) -> Int {
        try waiting(of: cluster).reduce(0) { size, name in
            // It may have been sent meanwhile.
            guard let file = try? disk.open(spool.directory(of: cluster) + "/" + name, .readOnly) else { return size }
            defer { file.close() }
            return size + ((try? file.size()) ?? 0)
        }
    }

    /// Everything that waits: oldest first, and a head after the changes that it tells of, so that no gap is ever seen.
    func send() throws(CommandFailure) {
        for cluster in try parent.clusters() where !drained.contains(cluster) {
            let orphans = orphans(of: cluster)
            let own = orphans.isEmpty ? [] : inherited(orphans, by: Set(try distant.names(of: cluster))).map(\.id)
            try send(from: parent, of: cluster) { own.contains($0) }
            drained.insert(cluster)
        }
        for cluster in try spool.clusters() { try send(from: spool, of: cluster) { _ in true } }
    }

    private func send(from source: DirectoryStorage, of cluster: String, timelines: (Int64) -> Bool) throws(CommandFailure) {
        func isHead(_ name: String) -> Bool {
            BackupTimeline.Head.place(of: name).map { $0.version == nil && timelines($0.timeline) } == true
        }
        let folder = source.directory(of: cluster) + "/"
        for name in try source.names(of: cluster) where isHead(name) {
            do throws(DiskError) { try disk.rename(folder + name, to: folder + name + Self.leaving) } catch {
                throw CommandFailure(storage: error)
            }
        }
        let names = try source.names(of: cluster).sorted()
        for name in names {
            guard let place = ChangeSegment.place(of: name), timelines(place.timeline) else { continue }
            try sendChanges(name, from: source, of: cluster)
        }
        for name in names where name.hasSuffix(Self.leaving) {
            guard let timeline = BackupTimeline.Head.place(of: String(name.dropLast(Self.leaving.count)))?.timeline,
                timelines(timeline)
            else { continue }
            var head: [UInt8] = []
            try source.read(name, of: cluster) { head += $0 }
            try sendHead(head, of: timeline, cluster)
            try? disk.remove(folder + name)
        }
    }

    /// If the storage forbids overwriting, some heads are stored under new names instead.
    private func sendHead(_ file: [UInt8], of timeline: Int64, _ cluster: String) throws(CommandFailure) {
        let authChanges = (try? JSON(parsing: file)).flatMap { BackupTimeline.Head($0) }?.authChanges ?? []
        if let last = lastVersion, last.timeline == timeline, last.authChanges == authChanges,
            last.dropped + 1 < Self.headsPerVersion
        {
            lastVersion?.dropped += 1
            return
        }
        lastVersion = nil
        if try distant.replace(file, as: BackupTimeline.Head.fileName(timeline), of: cluster) { return }
        try distant.write(file, as: BackupTimeline.Head.fileName(timeline, version: BackupTimeline.newID()), of: cluster)
        lastVersion = (timeline, authChanges, 0)
    }

    /// A file may have been waiting since before `encrypt-to` was set.
    private func sendChanges(_ name: String, from source: DirectoryStorage, of cluster: String) throws(CommandFailure) {
        var file: [UInt8] = []
        if !keys.recipients.isEmpty { try source.read(name, of: cluster) { file += $0 } }
        guard let encrypted = try ChangeSegment.encrypting(file, with: keys) else {
            return try distant.take(source.directory(of: cluster) + "/" + name, as: name, of: cluster)
        }
        try distant.write(encrypted, as: name, of: cluster)
        try source.remove([name], of: cluster)
    }

    func take(_ path: String, as name: String, of cluster: String) throws(CommandFailure) {
        try distant.take(path, as: name, of: cluster)
    }

    func remove(_ names: [String], of cluster: String) throws(CommandFailure) { try distant.remove(names, of: cluster) }
}
