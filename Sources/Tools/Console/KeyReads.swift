import Bytes
import ClusterAccess
import Ctl
import EtcdAPI
import EtcdClient

/// Reads of keys. All but ``count(_:)`` are serializable, so they work without a quorum.
struct KeyReads {
    private static let pageEntries: Int = 200
    /// After this time a scan returns what it has, with a cursor to continue from.
    private static let timeSlice: Duration = .milliseconds(300)
    private static let longestYAML: Int = 4 << 20

    let client: ClusterClient

    func level(_ parameters: Parameters) throws(APIError) -> JSON { try scan(parameters, with: level(below:_:)) }
    func usage(_ parameters: Parameters) throws(APIError) -> JSON { try scan(parameters, with: usage(below:_:)) }

    /// If the user may not read the whole prefix, reads the permitted parts, and lists the user's ranges as `readable`.
    private func scan(_ parameters: Parameters, with read: ([UInt8], inout PrefixScan) throws(APIError) -> [JSON.Field])
        throws(APIError) -> JSON
    {
        let (prefix, start): ([UInt8], [UInt8]) = (try parameters.bytes("prefix"), try parameters.bytes("from"))
        func slice(_ readable: [ReadableRange]?) throws(APIError) -> JSON {
            var scan: PrefixScan = PrefixScan(prefix: prefix, start: start, readable: readable)
            var fields: [JSON.Field] = try read(prefix, &scan)
            fields.append(JSON.Field("next", scan.cursor.map(JSON.base64) ?? .null))
            if let readable { fields.append(JSON.Field("readable", .array(readable.map(\.json)))) }
            return .object(fields)
        }
        do throws(APIError) { return try slice(nil) } catch {
            guard error.isDenial else { throw error }
            return try slice(try client.readableRanges())
        }
    }

    /// The keys and directories directly under a prefix. The contents of directories are skipped.
    private func level(below prefix: [UInt8], _ scan: inout PrefixScan) throws(APIError) -> [JSON.Field] {
        var walk = KeyWalk(below: prefix, depth: 1)
        var entries: [KeyWalk.Entry] = []
        let deadline = ContinuousClock.now + Self.timeSlice
        while let (key, end) = scan.range {
            let page = try client.call(
                RangeRequest(key: key, rangeEnd: end, limit: Int64(Self.pageEntries), serializable: true, keysOnly: true))
            entries += walk.take(page.kvs.map(\.key), hasMore: true)
            scan.advance(count: page.count, hasMore: page.more, next: walk.next)
            if entries.count >= Self.pageEntries || .now >= deadline { break }
        }
        return [
            JSON.Field("entries", .array(entries.map { .fields(["key": .base64($0.path), "directory": .bool($0.isDirectory)]) }))
        ]
    }

    /// The bytes of keys and values per directory under a prefix, for one slice of a scan. Keys directly under the prefix count for
    /// the prefix itself.
    private func usage(below prefix: [UInt8], _ scan: inout PrefixScan) throws(APIError) -> [JSON.Field] {
        var sums: [[UInt8]: (bytes: Int, keys: Int)] = [:]
        var limit: Int64 = 16
        let deadline = ContinuousClock.now + Self.timeSlice
        while let (key, end) = scan.range {
            let page: RangeResponse
            do throws(ClientFailure) {
                page = try client.ask(RangeRequest(key: key, rangeEnd: end, limit: limit, serializable: true))
            } catch {
                // Large values after small ones can exceed the limit on a response.
                guard case .malformed = error, limit > 1 else { throw APIError(error) }
                limit = max(1, limit / 8)
                continue
            }
            var pageBytes = 0
            for pair in page.kvs {
                let (directory, size) = (Self.directory(of: pair.key, below: prefix), pair.key.count + pair.value.count)
                let sum = sums[directory] ?? (0, 0)
                sums[directory] = (sum.bytes + size, sum.keys + 1)
                pageBytes += size
            }
            if page.more, pageBytes < 1 << 20 { limit = min(limit * 4, 4_096) }
            scan.advance(count: page.count, hasMore: page.more, next: page.kvs.last.map { $0.key + [0] })
            if sums.count >= 10_000 || .now >= deadline { break }
        }
        let rows = sums.map { JSON.fields(["prefix": .base64($0), "bytes": .count($1.bytes), "keys": .count($1.keys)]) }
        return [JSON.Field("rows", .array(rows))]
    }

    /// Splits as ``KeyWalk`` does: a slash at the beginning belongs to the first name.
    private static func directory(of key: [UInt8], below prefix: [UInt8]) -> [UInt8] {
        let slash = UInt8(ascii: "/")
        let name = key.dropFirst(prefix.count + (prefix.last == slash ? 0 : 1))
        return name.firstIndex(of: slash).map { Array(key[...$0]) } ?? prefix
    }

    /// A key at a revision (0 for the current one); null if it does not exist.
    func key(_ parameters: Parameters) throws(APIError) -> JSON {
        let request = RangeRequest(
            key: try parameters.nonEmptyBytes("key"), revision: try parameters.revision(), serializable: true)
        let response = try client.call(request)
        let pair = response.kvs.first.map { pair in
            JSON.fields([
                "value": .base64(pair.value), "version": .count(pair.version), "created": .count(pair.createRevision),
                "modified": .count(pair.modRevision), "lease": .lease(pair.lease), "yaml": .string(Self.yaml(pair.value)),
                "kubernetes": KubernetesObject(pair.value).map { .string($0.document.text(escaping: .minimal)) },
            ])
        }
        return .fields(["pair": pair, "revision": .count(response.header?.revision ?? 0)])
    }

    private static func yaml(_ value: [UInt8]) -> String {
        var text = ""
        ObjectYAML.render(value) { line in if text.utf8.count < longestYAML { text += line + "\n" } }
        return text.utf8.count < longestYAML ? text : text + "# truncated\n"
    }

    /// The number of keys under a prefix, and the revision that a deletion has to name.
    func count(_ parameters: Parameters) throws(APIError) -> JSON {
        let (key, end) = prefixRange(try parameters.bytes("prefix"))
        let response = try client.call(RangeRequest(key: key, rangeEnd: end, countOnly: true))
        return .fields(["count": .count(response.count), "revision": .count(response.header?.revision ?? 0)])
    }
}
