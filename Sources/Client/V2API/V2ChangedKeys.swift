import DequeModule
import EtcdAPI

/// Follows the events of a wait's watch, and selects the nodes that may have a v2 event.
struct V2ChangedKeys {
    enum Step {
        case examine(V2Path)
        /// All nodes of the previous revision have been examined.
        case revisionEnded
    }

    private struct Key {
        let bytes: [UInt8]
        let revision: Int64
        let isDeletion: Bool
        let isNew: Bool
        let isRefresh: Bool
    }

    private static let keyOverhead: Int = 64

    private let request: V2KeysRequest
    private let layout: V2Layout
    /// The store's revision when the request arrived.
    var arrival: Int64 = 0
    /// The first revision that has not been examined completely.
    private(set) var next: Int64 = 0
    /// The revision of the last event that was taken.
    private(set) var newest: Int64 = 0
    /// The modification revision of the file as the client knows it, refreshes aside.
    var knownVersion: Int64?
    private var keys: Deque<Key> = []
    private var isFragment: Bool = false
    /// Within revision ``next``; true if that includes everything below the node.
    private var examined: [V2Path: Bool] = [:]
    private var (keyBytes, examinedBytes): (Int, Int) = (0, 0)

    init(_ request: V2KeysRequest, _ layout: V2Layout) { (self.request, self.layout) = (request, layout) }

    var heldBytes: Int { keyBytes + examinedBytes }
    var isInPast: Bool { next <= arrival }

    /// Whether the client knows the file as it is in the lookup, so that the history up to there does not matter.
    /// An older version does not count: a restore may have gone back to it.
    func isUnchanged(_ lookup: V2Lookup) -> Bool {
        lookup.node.map { !$0.isDirectory && $0.modified == knownVersion && $0.modified < next } ?? false
    }

    mutating func advance(to revision: Int64) {
        if revision > next { (next, examined, examinedBytes) = (min(revision, 1 << 62), [:], 0) }
    }

    /// Replaces the events of the previous response.
    mutating func take(_ response: WatchResponse, ignoring ignored: [UInt8]?) {
        let suffix: String.UTF8View = V2Layout.Part.attributes.rawValue.utf8
        (keys, keyBytes) = ([], 0)
        for event in response.events {
            guard let pair = event.kv, pair.key != ignored, (next..<1 << 62).contains(pair.modRevision) else { continue }
            let isRefresh: Bool = pair.key.suffix(suffix.count).elementsEqual(suffix) && V2Attributes(pair).isRefresh
            keys.append(
                Key(
                    bytes: pair.key, revision: pair.modRevision, isDeletion: event.type == .delete, isNew: pair.version == 1,
                    isRefresh: isRefresh))
            keyBytes += pair.key.count + Self.keyOverhead
        }
        // After a failure within a revision, a new watch has yet to repeat that revision.
        isFragment = response.fragment || keys.isEmpty
    }

    /// nil once the next response is needed.
    mutating func step() -> Step? {
        while true {
            if newest == next, keys.first.map({ $0.revision > next }) ?? !isFragment {
                advance(to: next + 1)
                return .revisionEnded
            }
            guard let key = keys.popFirst() else { return nil }
            advance(to: key.revision)
            newest = key.revision
            if let path = node(of: key), !isExamined(path) { return .examine(path) }
        }
    }

    mutating func markExamined(_ path: V2Path, withDescendants: Bool) {
        examined[path] = withDescendants
        examinedBytes += path.bytes.count + Self.keyOverhead * (path.depth + 1)
    }

    private func isExamined(_ path: V2Path) -> Bool {
        examined[path] != nil || (0..<path.depth).contains { examined[path.ancestor(atDepth: $0)] == true }
    }

    private mutating func node(of key: Key) -> V2Path? {
        let path: V2Path = request.path
        guard let (changed, part) = layout.parse(key.bytes), changed.depth > 0, part != .lastDelete, part != .lastInOrder else {
            return nil
        }
        if changed == path, part == .value { knownVersion = key.revision }
        if key.isRefresh {
            markExamined(changed, withDescendants: false)
            return nil
        }
        if part == .directory, key.isNew, isFollowed(key, byNodeIn: changed) { return nil }
        if changed.depth < path.depth, changed.contains(path) {
            // A restore can bring an expired directory back by writing either of its keys.
            return key.isDeletion || part == .directory || part == .attributes && key.isNew ? path : nil
        }
        // etcd reports hidden nodes from its history, but not as they change.
        let isBelow: Bool = request.isRecursive && path.contains(changed) && (isInPast || !changed.isHidden(below: path))
        return changed == path || isBelow ? changed : nil
    }

    /// Recognizes most directories that are created for a node in them, without a lookup.
    private func isFollowed(_ mark: Key, byNodeIn directory: V2Path) -> Bool {
        guard let key = keys.first, key.revision == mark.revision, !key.isDeletion, let path = layout.parse(key.bytes)?.path
        else { return false }
        return path != directory && directory.contains(path)
    }
}
