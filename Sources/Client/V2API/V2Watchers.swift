import EtcdAPI

/// Chooses the v3 watchers of a wait.
struct V2Watchers {
    /// Narrowed after a denial: a user may be allowed to read the keys of a lookup, but not those between them.
    private enum Extent: Int { case oneRange, withoutNeighbours, pathAlone }

    private let request: V2KeysRequest
    private let layout: V2Layout
    private var extent: Extent = .oneRange
    /// The path or a directory above it. Only events of one watcher arrive in order, so it covers every directory that matters.
    var watched: V2Path
    /// How many watchers report changes. The following ones report a directory that gets a TTL.
    private(set) var ownCount: Int = 1
    /// A file's attributes must not overtake its value if different watchers report them.
    private(set) var ignoredKey: [UInt8]?

    init(_ request: V2KeysRequest, _ layout: V2Layout) { (self.request, self.layout, watched) = (request, layout, request.path) }

    /// False if nothing is left to try.
    mutating func narrow() -> Bool {
        guard let narrower = Extent(rawValue: extent.rawValue + 1) else { return false }
        extent = narrower
        if extent == .pathAlone { watched = request.path }
        return true
    }

    /// - Parameter then: the path just before `revision`.
    mutating func requests(from revision: Int64, _ now: V2Lookup, since then: V2Lookup) -> [WatchRequest] {
        let above: [Int] = Array(1..<max(1, watched.depth)).filter {
            extent != .pathAlone && now.mayAccess(.directory, atDepth: $0)
        }
        let unstable: Int? = above.first { depth in
            let (old, new): (StoredNode, StoredNode) = (then.levels[depth], now.levels[depth])
            let mayHaveChanged: Bool = revision <= now.header.revision && new[.directory] == nil
            return new.hasTTL || mayHaveChanged || old[.directory]?.modRevision != new[.directory]?.modRevision
        }
        watched = watched.ancestor(atDepth: unstable ?? watched.depth)
        let ranges: [(key: [UInt8], end: [UInt8])] = ranges(now, then.target.kind)
        ownCount = ranges.count
        ignoredKey = ownCount > 1 && then.target.kind != .directory ? layout.key(watched, .attributes) : nil
        let own: [WatchCreateRequest] = ranges.map {
            WatchCreateRequest(key: $0, rangeEnd: $1, startRevision: revision, progressNotify: ownCount == 1, fragment: true)
        }
        let others: [WatchCreateRequest] = above.filter { $0 < watched.depth }.map {
            WatchCreateRequest(
                key: layout.key(watched.ancestor(atDepth: $0), .directory), startRevision: revision, filters: [.nodelete])
        }
        return (own + others).map { WatchRequest(requestUnion: .createRequest($0)) }
    }

    private func ranges(_ now: V2Lookup, _ kind: StoredNode.Kind) -> [(key: [UInt8], end: [UInt8])] {
        let isAbove: Bool = watched != request.path
        let end: [UInt8] = request.isRecursive || isAbove ? layout.end(of: watched) : layout.key(watched, .attributes) + [0]
        let (file, directory): ([UInt8], [UInt8]) = (layout.key(watched, .value), layout.key(watched, .directory))
        guard now.mayAccess(.value, atDepth: watched.depth) else { return [(directory, end)] }
        if now.access.isFileOnly { return [(file, [])] }
        if extent == .oneRange { return [(file, end)] }
        // A node cannot change its kind without an event of the old kind.
        if isAbove || kind == .directory && !request.streams { return [(directory, end)] }
        return kind == .file && !request.streams ? [(file, [])] : [(file, []), (directory, end)]
    }
}
