import Host

/// A distant storage with a directory of this host before it. Changes are written into that directory, where they are safe at once, and are
/// sent on from there. So an outage of the storage neither loses them nor holds them up.
final class SpooledStorage: BackupStorage {
    private let distant: any BackupStorage
    private let spool: DirectoryStorage
    private let disk: any Disk

    /// Of a head that is on its way, while newer ones take its name.
    private static let leaving = ".leaving"

    init(_ distant: any BackupStorage, spool root: String, on disk: any Disk) {
        self.distant = distant
        self.disk = disk
        spool = DirectoryStorage(root, on: disk)
    }

    var place: String { distant.place }

    func clusters() throws(CommandFailure) -> [String] { try distant.clusters() }

    func names(of cluster: String) throws(CommandFailure) -> [String] {
        // Whoever only reads need not be allowed to see this host's directory. It is looked at first, as files go from here to there.
        let here = (try? waiting(of: cluster)) ?? []
        return Set(try distant.names(of: cluster)).union(here).sorted()
    }

    private func waiting(of cluster: String) throws(CommandFailure) -> [String] {
        try spool.names(of: cluster).filter { ChangeSegment.place(of: $0) != nil }.sorted()
    }

    func read(
        _ name: String, of cluster: String, _ take: (UnsafeRawBufferPointer) throws(CommandFailure) -> Void
    ) throws(CommandFailure) {
        if ChangeSegment.place(of: name) != nil, let file = try? disk.open(spool.directory(of: cluster) + "/" + name, .readOnly) {
            defer { file.close() }
            return try FilePieces.read(file, take)
        }
        try distant.read(name, of: cluster, take)
    }

    func prefetch(_ names: [String], of cluster: String) { distant.prefetch(names, of: cluster) }

    func write(_ bytes: [UInt8], as name: String, of cluster: String) throws(CommandFailure) {
        try distant.write(bytes, as: name, of: cluster)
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
        for cluster in try spool.clusters() {
            let folder = spool.directory(of: cluster) + "/"
            for name in try spool.names(of: cluster) where BackupTimeline.Head.timeline(of: name) != nil {
                do throws(DiskError) { try disk.rename(folder + name, to: folder + name + Self.leaving) } catch {
                    throw CommandFailure(storage: error)
                }
            }
            for name in try waiting(of: cluster) { try distant.take(folder + name, as: name, of: cluster) }
            for name in try spool.names(of: cluster) where name.hasSuffix(Self.leaving) {
                try distant.take(folder + name, as: String(name.dropLast(Self.leaving.count)), of: cluster)
            }
        }
    }

    func take(_ path: String, as name: String, of cluster: String) throws(CommandFailure) {
        try distant.take(path, as: name, of: cluster)
    }

    func remove(_ names: [String], of cluster: String) throws(CommandFailure) { try distant.remove(names, of: cluster) }
}
