import Glibc

/// The socket by which programs of this host talk to a daemon. Root, the daemon's user and the directory's group may use it.
///
/// A runtime directory holds the socket itself. A data directory must stay copyable, so it holds a regular file instead, with the
/// name of an abstract socket and a secret. Abstract sockets have no permissions: reading the secret stands in for them.
public enum LocalSocket {
    public struct Failure: Error, CustomStringConvertible, Sendable {
        public let description: String
        /// There is something that this user may not open.
        public let isForbidden: Bool
    }

    public struct Endpoint: Sendable {
        public let descriptor: CInt
        /// What requests must carry in ``secretField``; nil where the socket's own permissions decide.
        public let secret: String?
    }

    public static let secretField = "quorate-secret"
    private static let socketName = "quorate.sock"
    private static let fileName = "quorate.control"
    /// Hexadecimal digits of the name's random part, and of the secret.
    private static let digits = 32

    /// Listens on a socket in `directory`. Like the next one it replaces what an earlier process has left there.
    public static func listen(in directory: String) throws(Failure) -> Endpoint {
        try withSocket(directory) { (descriptor, folder, status) throws(Failure) in
            remove(from: directory)
            // The file is made with these rights at most, so that nobody else can be faster.
            guard fchmod(descriptor, 0o660) == 0, call(Glibc.bind, descriptor, address(directory, folder)) == 0 else {
                throw failure(directory, socketName)
            }
            // Where the directory belongs to a group that this user is not in, root and the user are left.
            _ = fchownat(folder, socketName, uid_t.max, status.st_gid, 0)
            guard fchmodat(folder, socketName, 0o660, 0) == 0, Glibc.listen(descriptor, 16) == 0 else {
                throw failure(directory, socketName)
            }
            return nil
        }
    }

    /// Listens on an abstract socket, and names it in a file in `directory`.
    public static func listen(namedIn directory: String) throws(Failure) -> Endpoint {
        try withSocket(directory) { (descriptor, folder, status) throws(Failure) in
            remove(from: directory)
            let (name, secret) = (randomText(), randomText())
            guard call(Glibc.bind, descriptor, abstractAddress(name, status)) == 0, Glibc.listen(descriptor, 16) == 0 else {
                throw failure(directory, fileName)
            }
            let file = openat(folder, fileName, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
            guard file >= 0 else { throw failure(directory, fileName) }
            defer { close(file) }
            if fchown(file, uid_t.max, status.st_gid) == 0 { fchmod(file, 0o640) }
            let content = Array("\(name) \(secret)\n".utf8)
            guard write(file, content, content.count) == content.count else { throw failure(directory, fileName) }
            return secret
        }
    }

    /// Nobody can connect any more.
    public static func remove(from directory: String) {
        for name in [socketName, fileName] { unlink(directory + "/" + name) }
    }

    /// Connects to a socket of either kind.
    public static func connect(in directory: String) throws(Failure) -> Endpoint {
        try withSocket(directory) { (descriptor, folder, status) throws(Failure) in
            if call(Glibc.connect, descriptor, address(directory, folder)) == 0 { return nil }
            let problem = failure(directory, socketName)
            let file = openat(folder, fileName, O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC)
            guard file >= 0 else { throw errno == ENOENT ? problem : failure(directory, fileName) }
            defer { close(file) }
            var content = [UInt8](repeating: 0, count: 2 * digits + 1)
            var owner = stat()
            guard read(file, &content, content.count) == content.count, fstat(file, &owner) == 0,
                content.suffix(digits).allSatisfy({ isxdigit(CInt($0)) != 0 })
            else { throw Failure(description: "\(directory)/\(fileName): the file is corrupt", isForbidden: false) }
            let name = String(decoding: content.prefix(digits), as: UTF8.self)
            guard call(Glibc.connect, descriptor, abstractAddress(name, status)) == 0 else { throw failure(directory, fileName) }
            // Any user may bind the name once the daemon is gone.
            guard peerUser(descriptor) == owner.st_uid || peerUser(descriptor) == 0 else {
                throw Failure(description: "\(directory)/\(fileName): another user's process owns its socket", isForbidden: false)
            }
            return String(decoding: content.suffix(digits), as: UTF8.self)
        }
    }

    /// `body` gets a new socket and the open directory, and returns the secret. The socket is closed if it throws.
    private static func withSocket(
        _ directory: String, _ body: (_ socket: CInt, _ folder: CInt, _ status: stat) throws(Failure) -> String?
    ) throws(Failure) -> Endpoint {
        let folder = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard folder >= 0 else { throw failure(directory) }
        defer { close(folder) }
        var status = stat()
        guard fstat(folder, &status) == 0 else { throw failure(directory) }
        let descriptor = socket(AF_UNIX, CInt(SOCK_STREAM.rawValue) | CInt(SOCK_CLOEXEC.rawValue), 0)
        guard descriptor >= 0 else { throw failure(directory) }
        do { return Endpoint(descriptor: descriptor, secret: try body(descriptor, folder, status)) } catch {
            close(descriptor)
            throw error
        }
    }

    /// An address holds 107 bytes. Longer paths go by way of the open directory, which needs /proc.
    private static func address(_ directory: String, _ folder: CInt) -> String {
        let path = directory + "/" + socketName
        return path.utf8.count <= 107 ? path : "/proc/self/fd/\(folder)/\(socketName)"
    }

    /// The directory's inode is part of it, so that a copy of the directory does not lead to the original's daemon.
    private static func abstractAddress(_ name: String, _ directory: stat) -> String { "\0quorate/\(directory.st_ino)/\(name)" }

    private static func randomText() -> String {
        SystemRandom.bytes(digits).map { String($0 & 15, radix: 16) }.joined()
    }

    /// The account at the other end of a Unix socket.
    public static func peerUser(_ descriptor: CInt) -> uid_t? {
        // `struct ucred`, which Swift's Glibc lacks: process, user, group.
        var credentials: [UInt32] = [0, 0, 0]
        var length = socklen_t(3 * MemoryLayout<UInt32>.size)
        return getsockopt(descriptor, SOL_SOCKET, SO_PEERCRED, &credentials, &length) == 0 ? credentials[1] : nil
    }

    private static func call(_ function: (CInt, UnsafePointer<sockaddr>?, socklen_t) -> CInt, _ descriptor: CInt, _ path: String)
        -> CInt
    {
        var address = sockaddr_un()
        address.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: path.utf8.prefix($0.count - 1)) }
        return withUnsafePointer(to: &address) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                function(descriptor, $0, socklen_t(MemoryLayout<sockaddr_un>.size))
            }
        }
    }

    private static func failure(_ directory: String, _ name: String? = nil) -> Failure {
        let code = errno
        let path = name.map { directory + "/" + $0 } ?? directory
        return Failure(description: "\(path): \(String(cString: strerror(code)))", isForbidden: code == EACCES)
    }
}
