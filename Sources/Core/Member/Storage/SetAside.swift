import Host

/// Moves a member's old data out of the way, durably. A call that a crash has interrupted can be repeated.
public enum SetAside {
    /// What happens if the target exists.
    public enum Collision {
        /// An earlier call has moved the data, and the source is a newer file that stays.
        case isDone
        /// Only the newest copy is kept.
        case replaces
        /// Every copy is kept. The closure returns the path of the second, the third and so on.
        case numbers((Int) -> String)
    }

    /// The source need not exist.
    /// - Returns: the paths of all copies, the newest last.
    @discardableResult
    public static func move(_ source: String, to first: String, _ collision: Collision, on disk: any Disk) throws(DiskError)
        -> [String]
    {
        var (target, kept): (String, [String]) = (first, [])
        while case .numbers(let path) = collision, try disk.exists(target) {
            kept.append(target)
            target = path(kept.count + 1)
        }
        if try disk.exists(source) {
            if case .replaces = collision { try disk.removeTree(target) }
            if try !disk.exists(target) { try disk.rename(source, to: target) }
        }
        for directory in [target, source].map(parent) where try disk.exists(directory) { try disk.syncDirectory(directory) }
        return try disk.exists(target) ? kept + [target] : kept
    }

    private static func parent(of path: String) -> String {
        let parent: String = String(path[..<(path.dropLast().lastIndex(of: "/") ?? path.startIndex)])
        return !parent.isEmpty ? parent : path.hasPrefix("/") ? "/" : "."
    }
}
