import CLinux
import CommandLine
import Glibc
import LinuxHost

/// The owner, mode and access control list of a file, for the file that replaces it.
struct FileAccess {
    private static let listAttribute: String = "system.posix_acl_access"

    private var status: stat = stat()
    private var list: [UInt8] = Array(repeating: 0, count: 1 << 16)

    init(of path: String) throws(CommandFailure) {
        guard stat(path, &status) == 0 else { throw Self.failure(path) }
        let length: Int = getxattr(path, Self.listAttribute, &list, 1 << 16)
        list = Array(list.prefix(max(0, length)))
    }

    /// If the user cannot read the file, its group becomes the user's and may read it.
    mutating func allowReading(by name: String) {
        guard let user = getpwnam(name)?.pointee, user.pw_uid != status.st_uid, status.st_mode & S_IROTH == 0, list.isEmpty else {
            return
        }
        var (groups, count): ([gid_t], Int32) = (Array(repeating: user.pw_gid, count: 256), 256)
        getgrouplist(name, user.pw_gid, &groups, &count)
        guard !groups.contains(status.st_gid) || status.st_mode & S_IRGRP == 0 else { return }
        (status.st_gid, status.st_mode) = (user.pw_gid, status.st_mode & S_IRWXU | S_IRGRP)
    }

    /// Atomic and durable. A symbolic link stays one.
    func write(_ bytes: [UInt8], to path: String) throws {
        let disk: LinuxDisk = LinuxDisk()
        let target: String = disk.resolve(path)
        let prepared: String = target + ".editing"
        try SmallFile.replace(prepared, with: bytes, permissions: 0o600)
        guard lchown(prepared, status.st_uid, status.st_gid) == 0 || geteuid() != 0, chmod(prepared, status.st_mode & 0o777) == 0,
            list.isEmpty || lsetxattr(prepared, Self.listAttribute, list, list.count, 0) == 0
        else { throw Self.failure(prepared) }
        try disk.open(prepared, .readOnly).sync()
        try disk.renameDurably(prepared, to: target)
    }

    private static func failure(_ path: String) -> CommandFailure {
        CommandFailure("\(path): \(String(cString: strerror(errno)))")
    }
}
