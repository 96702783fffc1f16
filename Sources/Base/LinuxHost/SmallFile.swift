import Glibc
import Host

/// Files that are read or replaced as a whole.
public enum SmallFile {
    /// Also reads pipes and the files of `/proc`, which have no size. A file over the limit fails with `EFBIG`.
    /// - Parameter waits: whether to wait for the writer of a named pipe.
    public static func contents(_ path: String, limit: Int = 1 << 20, waits: Bool = true) throws(DiskError) -> [UInt8] {
        let flags = O_RDONLY | O_CLOEXEC | (waits ? 0 : O_NONBLOCK)
        let descriptor = try retryingInterrupts(CallSite("open", path)) { open(path, flags) }
        defer { close(descriptor) }
        var bytes: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 16_384)
        while bytes.count <= limit {
            let count = try retryingInterrupts(CallSite("read", path)) { Glibc.read(descriptor, &buffer, 16_384) }
            if count == 0 { return bytes }
            bytes += buffer[..<count]
        }
        throw DiskError(operation: "read", path: path, code: EFBIG, reason: "larger than \(limit) bytes")
    }

    /// nil if there is no such file.
    public static func contentsIfPresent(_ path: String, waits: Bool = true) throws(DiskError) -> [UInt8]? {
        do { return try contents(path, waits: waits) } catch {
            guard error.code == ENOENT || error.code == ENOTDIR else { throw error }
            return nil
        }
    }

    /// nil if the file cannot be read, for whatever reason.
    public static func read(_ path: String) -> [UInt8]? { try? contents(path) }

    public static func text(_ path: String) -> String? { read(path).map { String(decoding: $0, as: UTF8.self) } }

    /// Atomic and durable. Missing directories are created.
    public static func replace(
        _ path: String, with bytes: [UInt8], permissions: mode_t, directoryPermissions: mode_t = 0o755,
        ownedLikeDirectory: Bool = false
    ) throws(DiskError) {
        let disk = LinuxDisk()
        let directory = path.lastIndex(of: "/").map { $0 == path.startIndex ? "/" : String(path[..<$0]) } ?? "."
        if try !disk.exists(directory) { try disk.createDirectory(directory, permissions: directoryPermissions) }
        try disk.replace(path, with: bytes, in: directory, permissions: permissions, temporarySuffix: ".new") {
            (temporary) throws(DiskError) in
            guard ownedLikeDirectory else { return }
            var owner = stat()
            try retryingInterrupts(CallSite("stat", directory)) { stat(directory, &owner) }
            if owner.st_uid != geteuid() {
                try retryingInterrupts(CallSite("chown", temporary)) { lchown(temporary, owner.st_uid, owner.st_gid) }
            }
        }
    }

    /// Writes what was taken from other files, for no more readers than the most private of those has. Returns what went wrong.
    public static func write(_ bytes: [UInt8], to path: String, asPrivateAs sources: [String]) -> String? {
        let guarded = sources.compactMap { source -> stat? in
            var status = stat()
            return stat(source, &status) == 0 && status.st_mode & S_IROTH == 0 ? status : nil
        }
        guard let first = guarded.first else { return write(bytes, to: path) }
        if let problem = write(bytes, to: path, permissions: 0o600) { return problem }
        // Where the readers differ, or the file cannot be given to them, it stays the writer's alone.
        guard guarded.allSatisfy({ $0.st_uid == first.st_uid && $0.st_gid == first.st_gid }),
            chown(path, first.st_uid, first.st_gid) == 0
        else { return nil }
        return chmod(path, guarded.reduce(0o640) { $0 & $1.st_mode }) == 0 ? nil : "\(path): \(String(cString: strerror(errno)))"
    }

    /// Replaces the file, and returns the reason if that fails.
    public static func write(_ bytes: [UInt8], to path: String, permissions: mode_t = 0o644) -> String? {
        do { try replace(path, with: bytes, permissions: permissions) } catch { return error.description }
        return nil
    }
}
