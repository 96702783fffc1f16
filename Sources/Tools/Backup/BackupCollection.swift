import Bytes
import CommandLine
import Digests

/// SHA-256 as text.
enum FileDigest {
    static func text(_ bytes: [UInt8]) -> String { hexadecimal(SHA256.digest(bytes)) }
    static func hexadecimal(_ digest: [UInt8]) -> String { digest.map(GoText.hexadecimal).joined() }
}

/// The backups of one cluster.
final class BackupCollection {
    let cluster: String
    let storage: any BackupStorage
    let keys: BackupKeys
    /// Read once: a manifest never changes.
    private var known: [String: BackupManifest] = [:]

    /// What there is at one moment.
    struct Contents: Equatable {
        /// In the order of their ends.
        var timelines: [BackupTimeline] = []
        var unreadable: [UnreadableFile] = []
        /// Full backups whose manifest was never written.
        var fragments: [String] = []
        /// The listing itself.
        var names: [String] = []

        /// Oldest first.
        var fulls: [BackupManifest] { timelines.flatMap(\.fulls).sorted { $0.isOlder(than: $1) } }
        /// The one with the newest state that can be restored.
        var newest: BackupTimeline? { timelines.last { !$0.fulls.isEmpty } }

        func keeping(_ isKept: (BackupTimeline) -> Bool) -> Contents {
            Contents(timelines: timelines.filter(isKept), unreadable: unreadable, fragments: fragments, names: names)
        }
    }

    private static let longestManifest = 1 << 20
    private static let longestSegment = ChangeSegment.longest

    init(_ cluster: String, in storage: any BackupStorage, _ keys: BackupKeys = BackupKeys()) {
        self.keys = keys
        self.cluster = cluster
        self.storage = storage
    }

    func contents() throws(CommandFailure) -> Contents {
        var found = Contents()
        var names = try storage.names(of: cluster)
        var timelines: [Int64: BackupTimeline] = [:]
        let heads = Dictionary(grouping: names.compactMap(BackupTimeline.Head.place), by: \.timeline)
        for (id, files) in heads.sorted(by: { $0.key < $1.key }) {
            var timeline = BackupTimeline(id: id, headVersions: files.compactMap(\.version).sorted())
            for file in files where file.version == nil || file.version == timeline.headVersions.last {
                let name = BackupTimeline.Head.fileName(id, version: file.version)
                guard let head = try parse(name, noting: &found.unreadable, { BackupTimeline.Head($0) }) else { continue }
                if timeline.head.map({ ($0.time, $0.revision) <= (head.time, head.revision) }) ?? true { timeline.head = head }
            }
            timelines[id] = timeline
        }
        // A head may tell of files that were stored after the listing.
        if !timelines.isEmpty { names = try storage.names(of: cluster) }
        var described: Set<Substring> = []
        for name in names where name.hasPrefix("full-") && name.hasSuffix(".json") {
            described.insert(name.dropLast(5))
            if known[name] == nil {
                known[name] = try parse(name, noting: &found.unreadable) {
                    BackupManifest($0).flatMap { $0.manifestName == name ? $0 : nil }
                }
            }
            guard let full = known[name] else { continue }
            timelines[full.timeline, default: BackupTimeline(id: full.timeline)].fulls.append(full)
        }
        for (id, revisions) in names.compactMap(ChangeSegment.place) {
            timelines[id, default: BackupTimeline(id: id)].changes.append(revisions)
        }
        for var timeline in timelines.values {
            timeline.fulls.sort { $0.isOlder(than: $1) }
            timeline.changes.sort { ($0.lowerBound, $0.upperBound) < ($1.lowerBound, $1.upperBound) }
            found.timelines.append(timeline)
        }
        found.timelines.sort { ($0.end, $0.id) < ($1.end, $1.id) }
        found.names = names
        found.fragments = names.filter { name in
            name.hasPrefix("full-") && !name.hasSuffix(".json") && !name.hasSuffix(DirectoryStorage.unfinished)
                && !described.contains(name.prefix { $0 != "." })
        }
        return found
    }

    /// - Parameter withRows: without them no key is needed.
    func segment(_ range: ClosedRange<Int64>, of timeline: Int64, withRows: Bool = true) throws(CommandFailure) -> ChangeSegment {
        try segment(range, of: timeline, withRows: withRows, from: changeFile)
    }

    func changeFile(_ name: String) throws(CommandFailure) -> [UInt8] { try read(name, atMost: Self.longestSegment) }

    /// - Parameter fetch: returns the file of that name.
    func segment(
        _ range: ClosedRange<Int64>, of timeline: Int64, withRows: Bool, from fetch: (String) throws(CommandFailure) -> [UInt8]
    ) throws(CommandFailure) -> ChangeSegment {
        let name = ChangeSegment.fileName(range.lowerBound, range.upperBound, of: timeline)
        do throws(CommandFailure) {
            let segment = try ChangeSegment(decoding: try fetch(name), withRows ? keys : nil)
            guard segment.cluster == cluster else { throw CommandFailure("belongs to another cluster") }
            guard segment.fileName == name else { throw CommandFailure("misnamed, should be \(segment.fileName)") }
            return segment
        } catch {
            if error.description.contains(name + ": ") { throw error }
            throw CommandFailure("\(storage.place)/\(cluster)/\(name): \(error)", exitCode: error.exitCode)
        }
    }

    /// nil if the file is unreadable, or has been pruned since the listing. Throws only if the whole storage fails.
    func parse<Value>(_ name: String, noting unreadable: inout [UnreadableFile], _ decode: (JSON) -> Value?)
        throws(CommandFailure) -> Value?
    {
        let bytes: [UInt8]
        do throws(CommandFailure) { bytes = try read(name, atMost: Self.longestManifest) } catch {
            if try storage.contains(name, of: cluster) { unreadable.append(UnreadableFile(name: name, error: error.description)) }
            return nil
        }
        let value = (try? JSON(parsing: bytes)).flatMap(decode)
        if value == nil { unreadable.append(UnreadableFile(name: name)) }
        return value
    }

    private func read(_ name: String, atMost limit: Int) throws(CommandFailure) -> [UInt8] {
        var bytes: [UInt8] = []
        try storage.read(name, of: cluster) { (piece) throws(CommandFailure) in
            guard piece.count <= limit - bytes.count else { throw CommandFailure("\(name): larger than \(limit) bytes") }
            bytes += piece
        }
        return bytes
    }

    // MARK: Writing

    func store(_ segment: ChangeSegment) throws(CommandFailure) {
        try storage.write(try segment.encoded(keys), as: segment.fileName, of: cluster)
    }

    /// From now on the backup exists.
    func store(_ manifest: BackupManifest) throws(CommandFailure) {
        try storage.write(manifest.json.bytes() + [UInt8(ascii: "\n")], as: manifest.manifestName, of: cluster)
    }

    func store(_ head: BackupTimeline.Head, of timeline: Int64) throws(CommandFailure) {
        try storage.write(head.json.bytes() + [UInt8(ascii: "\n")], as: BackupTimeline.Head.fileName(timeline), of: cluster)
    }

    // MARK: Pruning

    /// What may go, once the backup that takes its place was read again.
    /// - Parameters:
    ///   - own: the part of the contents to consider; all by default.
    ///   - made: one that was stored just now.
    func expired(
        among own: Contents? = nil, by retention: BackupRetention, now: Int64, trusting made: BackupManifest? = nil,
        _ warn: (String) -> Void
    ) throws(CommandFailure) -> [BackupTimeline] {
        let contents: Contents = if let own { own } else { try contents() }
        let (timelines, unreadable) = (contents.timelines, contents.unreadable)
        if let file = unreadable.last {
            let others = unreadable.count > 1 ? " (and \(unreadable.count - 1) more: see quorate backup list)" : ""
            warn("retention keeps unreadable files, and all that they may need: \(file)\(others)")
        }
        guard !retention.expired(timelines, unreadable: unreadable, now: now).isEmpty else { return [] }
        var damaged: Set<String> = []
        for full in retention.counted(timelines, damaged: []) {
            do throws(CommandFailure) {
                if full.id != made?.id { try check(full) }
                break
            } catch {
                warn("retention ignores backup \(full.id): \(error)")
                damaged.insert(full.id)
            }
        }
        return retention.expired(timelines, damaged: damaged, unreadable: unreadable, now: now)
    }

    /// First what says that something exists, then its data. Changes go from the newest on where all of them go, so that those which an
    /// interruption leaves have no gap before them.
    func remove(_ expired: [BackupTimeline]) throws(CommandFailure) {
        for files in expired {
            let heads = files.head == nil ? [] : [BackupTimeline.Head.fileName(files.id)]
            let versions = files.headVersions.map { BackupTimeline.Head.fileName(files.id, version: $0) }
            try storage.remove(files.fulls.map(\.manifestName) + heads + versions, of: cluster)
            try storage.remove(files.fulls.map(\.fileName), of: cluster)
            let changes = files.changes.map { ChangeSegment.fileName($0.lowerBound, $0.upperBound, of: files.id) }
            try storage.remove(heads.isEmpty ? changes : changes.reversed(), of: cluster)
        }
    }

    /// Reads a stored file again.
    func check(_ full: BackupManifest) throws(CommandFailure) {
        var (hash, size) = (SHA256(), 0)
        var progress = TerminalProgress("checking backup \(full.id)")
        defer { progress.clear() }
        try storage.read(full.fileName, of: cluster) { (piece) throws(CommandFailure) in
            hash.update(piece)
            size += piece.count
            progress.show(done: size, of: max(size, full.storedBytes))
        }
        guard size == full.storedBytes, FileDigest.hexadecimal(hash.finish()) == full.sha256 else {
            throw CommandFailure("\(storage.place)/\(cluster)/\(full.fileName): SHA-256 does not match the manifest")
        }
    }
}
