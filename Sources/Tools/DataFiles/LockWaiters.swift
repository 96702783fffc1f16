import CommandLine
import Glibc
import LinuxHost

/// Processes that wait for a lock on a file that this one holds. They have opened it already, and would go on with it even where another file
/// has taken its place.
public enum LockWaiters {
    public static func wait(for path: String) throws(CommandFailure) -> Bool {
        var status = stat()
        guard stat(path, &status) == 0 else { throw CommandFailure("stat \(path): \(String(cString: strerror(errno)))") }
        // Without this list nobody can be told from it.
        guard let locks = SmallFile.read("/proc/locks") else { return false }
        return wait(for: UInt64(status.st_ino), in: String(decoding: locks, as: UTF8.self))
    }

    /// Lines of those that wait have an arrow: `7: -> FLOCK  ADVISORY  WRITE 4711 08:01:131090 0 EOF`.
    public static func wait(for inode: UInt64, in locks: String) -> Bool {
        locks.split(separator: "\n").contains { line in
            let words = line.split(separator: " ")
            return words.contains("->") && words.contains { $0.hasSuffix(":\(inode)") && $0.count { $0 == ":" } == 2 }
        }
    }
}

/// Whoever runs a command is seldom the user that the member runs as.
public enum FileOwner {
    /// Gives a file the owner and the permissions of another one.
    public static func give(_ path: String, like other: String, permissions: mode_t? = nil) throws(CommandFailure) {
        var status = stat()
        guard stat(other, &status) == 0, chown(path, status.st_uid, status.st_gid) == 0,
            chmod(path, permissions ?? status.st_mode & 0o7777) == 0
        else { throw CommandFailure("cannot set the owner of \(path) to that of \(other): \(String(cString: strerror(errno)))") }
    }
}
