import CommandLine
import Glibc
import LinuxHost
import Records

/// The data directory that a restore creates. It is built in a scratch directory on the same file system and then renamed, so that an
/// interrupted restore leaves no partial member.
public struct RestoreTarget {
    private let directory: DataDirectory
    private let disk = LinuxDisk()
    /// The data directory if it exists, or else its nearest ancestor that does. Restored files get its owner.
    public let anchor: String

    /// The data directory may exist if it is empty or a fresh file system.
    public init(_ directory: DataDirectory) throws(CommandFailure) {
        self.directory = directory
        anchor = Self.nearestExisting(directory.path)
        if access(directory.path, F_OK) == 0 {
            guard let names = try? disk.list(directory.path),
                names.allSatisfy({ $0 == "lost+found" || $0.hasPrefix(ScratchDirectory.prefix) })
            else { throw CommandFailure("data-dir \"\(directory.path)\" not empty or could not be read") }
        }
        guard access(directory.walPath, F_OK) != 0 else { throw CommandFailure("wal-dir \"\(directory.walPath)\" exists") }
    }

    /// - Parameter build: creates the member's files in the directory that it is given.
    public func create(_ build: (DataDirectory) throws(CommandFailure) -> Void) throws(CommandFailure) {
        let scratch = try ScratchDirectory(in: anchor)
        defer { scratch.remove() }
        let (data, wal) = (Self.components(directory.path), Self.components(directory.walPath))
        let walScratch = wal.starts(with: data) ? nil : try ScratchDirectory(in: Self.nearestExisting(directory.walPath))
        defer { walScratch?.remove() }
        let path = scratch.path + "/data"
        let staged = DataDirectory(
            path, walPath: walScratch.map { $0.path + "/wal" } ?? ([path] + wal.dropFirst(data.count)).joined(separator: "/"))
        try build(staged)
        do {
            try giveAway(staged.path)
            if walScratch != nil { try giveAway(staged.walPath) }
            try scratch.withoutInterruption {
                if walScratch != nil { try move(staged.walPath, to: directory.walPath) }
                do { try publish(staged.path) } catch {
                    if walScratch != nil { try? disk.removeTree(directory.walPath) }
                    throw error
                }
            }
        } catch { throw CommandFailure(reason: error) }
    }

    /// An existing directory may be a mount point, which cannot be replaced.
    private func publish(_ staged: String) throws {
        guard access(directory.path, F_OK) == 0 else { return try move(staged, to: directory.path) }
        for name in try disk.list(staged).filter({ $0 != "member" }) + ["member"] {
            try move(staged + "/" + name, to: directory.path + "/" + name)
        }
    }

    private func move(_ source: String, to target: String) throws {
        let parent = Self.parent(of: target)
        try createParents(parent)
        try disk.rename(source, to: target)
        try disk.syncDirectory(parent)
    }

    private func createParents(_ path: String) throws {
        guard Self.nearestExisting(path) != path else { return }
        try createParents(Self.parent(of: path))
        try disk.createDirectory(path, permissions: 0o755)
        try giveAway(path)
    }

    /// A member that runs as the directory's owner cannot open what root has restored.
    private func giveAway(_ path: String) throws {
        var (owner, own) = (stat(), stat())
        guard geteuid() == 0, stat(anchor, &owner) == 0, owner.st_uid != 0, lstat(path, &own) == 0 else { return }
        if own.st_mode & S_IFMT == S_IFDIR { for name in try disk.list(path) { try giveAway(path + "/" + name) } }
        guard own.st_uid == owner.st_uid || lchown(path, owner.st_uid, owner.st_gid) == 0 else {
            throw CommandFailure("cannot chown the restored files to the owner of \(anchor): \(String(cString: strerror(errno)))")
        }
    }

    // MARK: Paths

    public static func parent(of path: String) -> String {
        let names = path.split(separator: "/").dropLast().joined(separator: "/")
        return path.hasPrefix("/") ? "/" + names : names.isEmpty ? "." : names
    }

    private static func nearestExisting(_ path: String) -> String {
        var path = path
        while access(path, F_OK) != 0, parent(of: path) != path { path = parent(of: path) }
        return path
    }

    /// Of the absolute path, with the symbolic links of its existing part resolved.
    private static func components(_ path: String) -> [String] {
        func names(_ path: String) -> [String] { path.split(separator: "/").filter { $0 != "." }.map(String.init) }
        let existing = nearestExisting(path)
        guard let resolved = realpath(existing, nil) else { return names(path) }
        defer { free(resolved) }
        return names(String(cString: resolved)) + names(path).dropFirst(names(existing).count)
    }
}
