import Bytes
import EtcdAPI

/// What a revision did to a node, from lookups before and after it.
struct V2Difference {
    /// nil for a refresh, and for changes that v2 clients cannot see.
    private(set) var event: V2Event?
    /// Nodes below this one have appeared or vanished, which the event does not show. Only v3 clients cause that.
    private(set) var changesDescendants: Bool = false
    /// The revision's keys below this node need no events of their own.
    private(set) var coversDescendants: Bool = false

    /// - Parameter outermost: the depth from which the removal of a directory above the node counts as its event.
    init(from before: V2Lookup, to after: V2Lookup, at revision: Int64, outermost: Int) {
        guard var node = after.node else {
            event = Self.removal(before, after, at: revision, outermost: outermost)
            coversDescendants = event?.node?.isDirectory == true || before.expired != nil
            return
        }
        let (old, stored): (V2Node?, StoredNode) = (before.node, after.target)
        let wasHidden: Bool =
            before.expired != nil || before.levels[before.reach].kind == .file && (old == nil || node.isDirectory)
        let isRefresh: Bool = stored.attributes.isRefresh && old != nil && old?.value == node.value
        let isWritten: Bool = (stored[.value] ?? stored[.attributes])?.modRevision == revision && !isRefresh
        // A directory that is created for a node in it has no event.
        guard isWritten || wasHidden || old == nil && !stored.hasDescendants else { return }
        // A directory keeps its indexes, but its event has the new one.
        node.modified = revision
        event = V2Event(isWritten ? stored.attributes.action : .set, node, previous: old)
        changesDescendants = node.isDirectory ? wasHidden && stored.hasDescendants : old?.isDirectory == true
    }

    private static func removal(_ before: V2Lookup, _ after: V2Lookup, at revision: Int64, outermost: Int) -> V2Event? {
        // A directory without a key of its own merely ends with its last child.
        let found: Int? = before.levels.prefix { $0.kind != .expired }.indices.first {
            $0 >= outermost && (before.levels[$0][.value] ?? before.levels[$0][.directory]) != nil && !after.levels[$0].exists
        }
        guard let depth = found else { return nil }
        let old: StoredNode = before.levels[depth]
        let record: KeyValue? = after.levels[max(0, depth - 1)][.lastDelete]
        let action: V2Event.Action
        if let file = old[.value] {
            let recorded: V2Event.Action? =
                record?.modRevision == revision ? V2Event.Action(rawValue: ByteText(record?.value ?? []).description) : nil
            action = recorded ?? (file.lease == 0 ? .delete : .expire)
        } else {
            action = after.levels[depth].kind == .expired ? .expire : .delete
        }
        return V2Event(action, removing: old.node(at: before.path.ancestor(atDepth: depth)), at: revision)
    }
}
