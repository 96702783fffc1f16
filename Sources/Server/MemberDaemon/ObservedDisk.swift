import Host
import LinuxHost
import Synchronization
import Telemetry

/// A disk that measures how long writes and syncs of the write-ahead log and of snapshot files take, and tells of syncs of the log that take
/// long; everything else is passed on.
final class ObservedDisk: Disk {
    private let disk: any Disk
    private let metrics: MemberMetrics
    private let log: Log
    private let slowSyncs = LinePace()
    /// Databases that other members send, by their paths, and since when.
    private let received = Mutex<[String: Instant]>([:])
    /// When the newest snapshot file was opened: a snapshot is encoded by then, and written from then on.
    static let snapshotOpened = Atomic<UInt64>(0)

    init(_ disk: any Disk, _ metrics: MemberMetrics, _ log: Log) {
        self.disk = disk
        self.metrics = metrics
        self.log = log
    }

    /// What a sync of the log takes at most where all is well (etcd's `warnSyncDuration`).
    private static let expectedSync = Instant.Span.seconds(1)

    func open(_ path: String, _ mode: OpenMode) throws(DiskError) -> any DiskFile {
        let file = try disk.open(path, mode)
        if case .readOnly = mode { return file }
        // All segments but the first are made under another name, before they are needed.
        if path.hasSuffix(".wal") || path.hasSuffix(".tmp") {
            return ObservedFile(
                file, sync: metrics.disk.walFsync, write: metrics.disk.walWrite, writtenBytes: metrics.disk.walWriteBytes
            ) { [self] in tellOfSlowSync($0) }
        }
        if path.hasSuffix(".snap") {
            Self.snapshotOpened.store(SystemClock.now().nanoseconds, ordering: .relaxed)
            return ObservedFile(file, sync: metrics.snapshot.fsync)
        }
        guard case .createNew = mode, path.split(separator: "/").last?.hasPrefix("tmp") == true else { return file }
        received.withLock { $0[path] = SystemClock.now() }
        return ObservedFile(file, sync: metrics.snapshot.databaseFsync)
    }

    private func tellOfSlowSync(_ took: Instant.Span) {
        guard took > Self.expectedSync, let leftOut = slowSyncs.next() else { return }
        log.warn(
            "slow fdatasync",
            [
                "took": .duration(.nanoseconds(took.nanoseconds)),
                "expected-duration": .duration(.nanoseconds(Self.expectedSync.nanoseconds)), "repeated": .uint(leftOut),
            ])
    }

    func list(_ directory: String) throws(DiskError) -> [String] { try disk.list(directory) }
    func exists(_ path: String) throws(DiskError) -> Bool { try disk.exists(path) }
    func createDirectory(_ path: String, permissions: UInt32) throws(DiskError) {
        try disk.createDirectory(path, permissions: permissions)
    }
    func rename(_ path: String, to target: String) throws(DiskError) {
        try disk.rename(path, to: target)
        guard let began = received.withLock({ $0.removeValue(forKey: path) }) else { return }
        metrics.snapshot.databaseSaveTotal.observe((SystemClock.now() - began).seconds)
    }
    func link(_ path: String, as name: String) throws(DiskError) { try disk.link(path, as: name) }
    func remove(_ path: String) throws(DiskError) {
        received.withLock { $0[path] = nil }
        try disk.remove(path)
    }
    func removeTree(_ path: String) throws(DiskError) { try disk.removeTree(path) }
    func syncDirectory(_ path: String) throws(DiskError) { try disk.syncDirectory(path) }
}

private final class ObservedFile: DiskFile {
    private let file: any DiskFile
    private let syncDuration: Histogram
    private let writeDuration: Histogram?
    private let writtenBytes: Gauge?
    private let onSync: @Sendable (Instant.Span) -> Void

    init(
        _ file: any DiskFile, sync: Histogram, write: Histogram? = nil, writtenBytes: Gauge? = nil,
        onSync: @escaping @Sendable (Instant.Span) -> Void = { _ in }
    ) {
        self.onSync = onSync
        self.file = file
        syncDuration = sync
        writeDuration = write
        self.writtenBytes = writtenBytes
    }

    var path: String { file.path }
    func size() throws(DiskError) -> Int { try file.size() }
    func endOfData(before limit: Int) throws(DiskError) -> Int { try file.endOfData(before: limit) }
    func read(at offset: Int, into buffer: UnsafeMutableRawBufferPointer) throws(DiskError) -> Int {
        try file.read(at: offset, into: buffer)
    }
    func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(DiskError) {
        guard let writeDuration else { return try file.write(bytes, at: offset) }
        let began = SystemClock.now()
        try file.write(bytes, at: offset)
        writeDuration.observe((SystemClock.now() - began).seconds)
        writtenBytes?.add(Int64(bytes.count))
    }
    /// Not measured: the metrics count records, as etcd's do.
    func writeZeros(_ range: Range<Int>) throws(DiskError) { try file.writeZeros(range) }
    func writeUnmeasured(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(DiskError) { try file.write(bytes, at: offset) }
    func setSize(_ size: Int) throws(DiskError) { try file.setSize(size) }
    func preallocate(_ size: Int) throws(DiskError) { try file.preallocate(size) }
    func syncData() throws(DiskError) {
        let began = SystemClock.now()
        try file.syncData()
        synced(since: began)
    }
    func sync() throws(DiskError) {
        let began = SystemClock.now()
        try file.sync()
        synced(since: began)
    }
    private func synced(since began: Instant) {
        let took = SystemClock.now() - began
        syncDuration.observe(took.seconds)
        onSync(took)
    }
    func writeBack(_ range: Range<Int>, waits: Bool) throws(DiskError) { try file.writeBack(range, waits: waits) }
    func tryLock(_ kind: FileLock) throws(DiskError) -> Bool { try file.tryLock(kind) }
    func storedBytes(_ range: Range<Int>) throws(DiskError) -> [UInt8] { try file.storedBytes(range) }
    func isCached(_ range: Range<Int>) -> Bool { file.isCached(range) }
    func letGo(of range: Range<Int>) { file.letGo(of: range) }
    var cachePageSize: Int { file.cachePageSize }
    func map(capacity: Int) throws(DiskError) -> (any FileMapping)? { try file.map(capacity: capacity) }
    func close() { file.close() }
}
