import CommandLine
import DataFiles
import EtcdAPI
import EtcdClient
import LinuxHost
import MVCC
import PageStore

/// Keys with their values in ascending order, as they were at one revision.
public protocol KeySource {
    mutating func next() throws(CommandFailure) -> KeyValue?
}

/// Of a cluster, in pages of about four megabytes.
public struct ClusterKeys: KeySource {
    private let client: ClusterClient
    private var request: RangeRequest
    private var page: ArraySlice<KeyValue> = []
    private var isLast = false
    /// If set, an outage is reported here and waited out.
    public var onOutage: ((ClientFailure) -> Void)?
    /// What all pages are read at.
    public var revision: Int64 { request.revision }

    private static let pageBytes = 4 << 20

    public init(_ client: ClusterClient, prefix: [UInt8], revision: Int64 = 0, keysOnly: Bool = false) {
        self.client = client
        let range = prefixRange(prefix)
        request = RangeRequest(key: range.key, rangeEnd: range.end, limit: 200, revision: revision, keysOnly: keysOnly)
    }

    /// That one key.
    public init(_ client: ClusterClient, key: [UInt8]) {
        self.client = client
        request = RangeRequest(key: key)
    }

    public mutating func next() throws(CommandFailure) -> KeyValue? {
        if page.isEmpty, !isLast { try ask() }
        return page.popFirst()
    }

    private mutating func ask() throws(CommandFailure) {
        let response: RangeResponse
        do throws(ClientFailure) {
            response =
                if let onOutage { try client.askThroughOutages(request, onOutage: onOutage) } else { try client.ask(request) }
        } catch { throw CommandFailure(error) }
        if request.revision == 0 { request.revision = response.header?.revision ?? 0 }
        page = response.kvs[...]
        isLast = !response.more
        guard let last = response.kvs.last else { return }
        request.key = last.key + [0]
        let size = response.kvs.reduce(1) { $0 + $1.key.count + $1.value.count + 32 }
        request.limit = Int64(max(1, min(10_000, response.kvs.count * Self.pageBytes / size)))
    }
}

/// Of a snapshot, or of a page file that nobody has open.
public struct SnapshotKeys: KeySource {
    private let path: String
    private let pages: ReadTransaction
    /// The newest row of each key that is there.
    private var rows: ArraySlice<(key: [UInt8], row: [UInt8])>

    public init(_ path: String, prefix: [UInt8], revision: Int64 = 0) throws(CommandFailure) {
        try self.init(path, revision: revision) { $0.starts(with: prefix) }
    }

    public init(_ path: String, revision: Int64 = 0, where isWanted: ([UInt8]) -> Bool) throws(CommandFailure) {
        self.path = path
        var newest: [[UInt8]: [UInt8]] = [:]
        pages = try Self.open(path)
        try Self.forEachRow(pages, path) { row, pair, isTombstone in
            guard revision == 0 || pair.modRevision <= revision, isWanted(pair.key) else { return }
            newest[pair.key] = isTombstone ? nil : row
        }
        rows = newest.map { ($0.key, $0.value) }.sorted { $0.0.lexicographicallyPrecedes($1.0) }[...]
    }

    public mutating func next() throws(CommandFailure) -> KeyValue? {
        guard let (_, row) = rows.popFirst() else { return nil }
        return try pair(inRow: row)
    }

    /// Those that ``next()`` has not returned yet.
    public var keys: [[UInt8]] { rows.map(\.key) }

    /// Looks up one of ``keys``.
    public func pair(_ key: [UInt8]) throws(CommandFailure) -> KeyValue? {
        var (low, high) = (rows.startIndex, rows.endIndex)
        while low < high {
            let middle = (low + high) / 2
            if rows[middle].key.lexicographicallyPrecedes(key) { low = middle + 1 } else { high = middle }
        }
        return low < rows.endIndex && rows[low].key == key ? try pair(inRow: rows[low].row) : nil
    }

    private func pair(inRow row: [UInt8]) throws(CommandFailure) -> KeyValue? {
        do {
            guard let bytes = try pages.bucket(BucketName.key.name)?.value(row) else { return nil }
            return try KeyValue(decoding: [UInt8](bytes))
        } catch { throw CommandFailure("\(path): \(error)") }
    }

    public static func open(_ path: String) throws(CommandFailure) -> ReadTransaction {
        do {
            let transaction = try PageFile.openReadOnly(path, on: LinuxDisk()).beginRead()
            let report = try transaction.check()
            guard report.isSound else { throw CommandFailure("\(path): \(report)") }
            return transaction
        } catch let error as CommandFailure { throw error } catch { throw CommandFailure("\(path): \(error)") }
    }

    /// Every version of every key in the order in which they were written. A deletion is a row too, with the key alone.
    public static func forEachRow(
        _ pages: ReadTransaction, _ path: String, _ body: (_ row: [UInt8], _ pair: KeyValue, _ isTombstone: Bool) -> Void
    ) throws(CommandFailure) {
        do {
            try pages.bucket(BucketName.key.name)?.forEachEntry { row, value in
                guard let main = RevisionKey.main(row) else { return }
                var pair = try KeyValue(decoding: value)
                if pair.modRevision == 0 { pair.modRevision = main }
                body([UInt8](row), pair, row.count > 17)
            }
        } catch { throw CommandFailure("\(path): \(error)") }
    }
}

/// What `diff` and `du` may be given: a snapshot file, a cluster's URL, a prefix, and behind each `@REVISION`.
public struct KeySourceName {
    private enum Place { case here, file(String), cluster(String) }

    private let place: Place
    private let prefix: [UInt8]
    /// Zero for the newest.
    public let revision: Int64
    /// Without the revision.
    public let text: String

    /// - Parameter prefix: of what is no prefix itself.
    public init(_ word: String, prefix: [UInt8]) {
        var name = word.unicodeScalars[...]
        var revision: Int64 = 0
        if let sign = name.lastIndex(of: "@"), let number = Int64(String(name[name.index(after: sign)...])), number > 0 {
            (name, revision) = (name[..<sign], number)
        }
        self.revision = revision
        let text = String(name)
        self.text = text
        if ["http://", "https://", "unix:"].contains(where: { text.hasPrefix($0) }) {
            (place, self.prefix) = (.cluster(text), prefix)
        } else if FileWord.isFile(text) {
            (place, self.prefix) = (.file(text), prefix)
        } else {
            (place, self.prefix) = (.here, text.isEmpty ? prefix : text.argumentBytes)
        }
    }

    /// How long the part of the keys is in which two sources may differ as a whole.
    public var prefixLength: Int { prefix.count }

    public var isFile: Bool { if case .file = place { true } else { false } }

    /// Whether this is a prefix that no key has, as the name of a file that is not there would be.
    public func namesNothing(_ run: Invocation) throws(CommandFailure) -> Bool {
        guard case .here = place, !text.isEmpty else { return false }
        let range = prefixRange(prefix)
        return try run.ask(RangeRequest(key: range.key, rangeEnd: range.end, limit: 1, revision: revision, keysOnly: true)).kvs
            .isEmpty
    }

    /// Refuses a revision that a file does not hold, as a member would.
    public func checkRevision() throws(CommandFailure) {
        guard case .file(let path) = place, revision > 0 else { return }
        let facts = try PageFileFacts(path, on: LinuxDisk())
        let oldest = max(1, facts.compactRevision)
        let newest = max(oldest, facts.revision)
        guard revision < oldest || revision > newest else { return }
        let reason = revision < oldest ? "has been compacted" : "is a future revision"
        throw CommandFailure("\(path): revision \(revision) \(reason): the file holds \(oldest) to \(newest)")
    }

    public func open(_ run: Invocation) throws(CommandFailure) -> any KeySource {
        switch place {
        case .here: return ClusterKeys(try run.cluster(), prefix: prefix, revision: revision)
        case .file(let path):
            try checkRevision()
            return try SnapshotKeys(path, prefix: prefix, revision: revision)
        case .cluster(let url):
            return ClusterKeys(ClusterClient(try run.options.settings(endpoints: url)), prefix: prefix, revision: revision)
        }
    }
}
