import Glibc

/// Where finished lines go. `write` is called on the output's own thread, one line at a time, and may block.
public protocol LogDestination: Sendable {
    /// - Parameter line: a whole line with its newline, or for the journal a ``JournalRecord``.
    /// - Returns: whether the line is written; a lost line is counted, and `errno` has the cause.
    func write(_ line: [UInt8], level: LogLevel) -> Bool
}

/// An open file descriptor that someone else owns, such as standard error.
struct DescriptorDestination: LogDestination {
    let descriptor: Int32

    func write(_ line: [UInt8], level: LogLevel) -> Bool { writeWhole(line, to: descriptor) }
}

/// Writes a line with one call, so that lines of several processes on the same file do not mix; only where the kernel takes a
/// part of it, the rest follows in another.
func writeWhole(_ line: [UInt8], to descriptor: Int32) -> Bool {
    var written = 0
    while written < line.count {
        // The pointer is valid for the call, and `written` stays below the array's size.
        let count = line.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress! + written, $0.count - written) }
        if count >= 0 {
            written += count
        } else if errno == EAGAIN {
            // Somebody made the descriptor non-blocking: wait here, on the output's own thread.
            var poller = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
            guard poll(&poller, 1, 1_000) >= 0 || errno == EINTR else { return false }
        } else if errno != EINTR {
            return false
        }
    }
    return true
}

/// Why a log cannot be opened.
public struct LogProblem: Error, Equatable, Sendable, CustomStringConvertible {
    public let description: String
}

/// A file that is appended to, and rotated where that is asked for.
final class FileDestination: LogDestination, @unchecked Sendable {
    // Unchecked: the variables are used by `write` alone, which one thread calls.
    private let path: String
    private let rotation: LogFileRotation?
    private let now: @Sendable () -> WallTime
    private let isPrivate: Bool
    private(set) var descriptor: Int32
    private var size: UInt64
    private var endsMidLine: Bool = false
    private var compression: pthread_t?

    /// - Parameter isPrivate: a pipe without a reader is refused instead of awaited.
    ///   No other process appends to such a file, so a partly written line is removed.
    init(path: String, rotation: LogFileRotation?, isPrivate: Bool = false, now: @escaping @Sendable () -> WallTime)
        throws(LogProblem)
    {
        self.isPrivate = isPrivate
        self.path = path
        self.rotation = rotation
        self.now = now
        (descriptor, size) = try Self.openFile(path, isPrivate: isPrivate, permissions: 0o600)
        if isPrivate, size > 0 { endsMidLine = Self.lacksNewline(path, size: size) }
    }

    /// A crash may have cut the last line off.
    private static func lacksNewline(_ path: String, size: UInt64) -> Bool {
        let reader: Int32 = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard reader >= 0 else { return false }
        defer { close(reader) }
        var last: UInt8 = 0
        return pread(reader, &last, 1, off_t(clamping: size - 1)) == 1 && last != UInt8(ascii: "\n")
    }

    /// Takes over the size of a file that another program may have truncated.
    func noteSize(_ actual: off_t) {
        size = UInt64(clamping: actual)
        if size == 0 { endsMidLine = false }
    }

    deinit {
        if let compression { pthread_join(compression, nil) }
        close(descriptor)
    }

    private static func openFile(_ path: String, isPrivate: Bool, permissions: mode_t) throws(LogProblem) -> (Int32, UInt64) {
        let descriptor = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC | (isPrivate ? O_NONBLOCK : 0), permissions)
        guard descriptor >= 0 else {
            throw LogProblem(description: "open \(path): \(String(cString: strerror(errno)).lowercased())")
        }
        var status = stat()
        guard fstat(descriptor, &status) == 0 else { return (descriptor, 0) }
        return (descriptor, UInt64(max(0, status.st_size)))
    }

    func write(_ line: [UInt8], level: LogLevel) -> Bool {
        guard LogSpace.permitsWriting(to: descriptor, size: size) else {
            errno = ENOSPC
            return false
        }
        if let rotation, size > 0, size + UInt64(line.count) > rotation.maximumBytes { rotate(rotation) }
        guard writeWhole(endsMidLine ? [UInt8(ascii: "\n")] + line : line, to: descriptor) else {
            // A full disk may have taken a part of the line, which would spoil the next one.
            let code: Int32 = errno
            var status = stat()
            if fstat(descriptor, &status) == 0, status.st_size > size, !isPrivate || ftruncate(descriptor, off_t(size)) != 0 {
                (endsMidLine, size) = (true, UInt64(status.st_size))
            }
            errno = code
            return false
        }
        size += UInt64(line.count + (exchange(&endsMidLine, with: false) ? 1 : 0))
        return true
    }

    /// Moves the file away and starts another. When that fails the old file grows on: losing lines would be worse.
    private func rotate(_ rotation: LogFileRotation) {
        let time = now()
        // A pipe or device stays where it is.
        var status = stat()
        guard fstat(descriptor, &status) == 0, status.st_mode & S_IFMT == S_IFREG else { return }
        guard rename(path, rotation.backupPath(of: path, at: time)) == 0 else { return }
        // A log collector may have been given access through the group.
        let permissions: mode_t = 0o600 | (isPrivate ? 0 : status.st_mode & 0o040)
        if let (fresh, freshSize) = try? Self.openFile(path, isPrivate: isPrivate, permissions: permissions) {
            close(descriptor)
            descriptor = fresh
            size = freshSize
        }
        if let thread = compression.take() { pthread_join(thread, nil) }
        rotation.removeOldBackups(of: path, at: time)
        if rotation.compresses { compression = Self.inBackground { [path] in rotation.compressBackups(of: path) } }
    }

    private final class Job {
        let run: () -> Void
        init(_ run: @escaping () -> Void) { self.run = run }
    }

    /// Compression takes seconds, in which the queue of lines could overflow. Runs `body` at once if there is no thread for it.
    private static func inBackground(_ body: @escaping @Sendable () -> Void) -> pthread_t? {
        // The thread takes over this reference.
        let job = Unmanaged.passRetained(Job(body))
        let start: @convention(c) (UnsafeMutableRawPointer?) -> UnsafeMutableRawPointer? = { argument in
            if let argument { Unmanaged<Job>.fromOpaque(argument).takeRetainedValue().run() }
            return nil
        }
        var thread = pthread_t()
        if pthread_create(&thread, nil, start, job.toOpaque()) == 0 { return thread }
        job.takeRetainedValue().run()
        return nil
    }
}
