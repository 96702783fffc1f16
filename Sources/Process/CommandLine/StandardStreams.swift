import Glibc
import Synchronization

/// Reads and writes of the standard streams. A parent may have made them non-blocking, and shares that flag with us, so we wait
/// with `poll` and leave the flag alone.
public enum StandardStreams {
    private static let firstOutputFailure = Mutex<CommandFailure?>(nil)

    /// Why standard output is incomplete, if it is.
    public static var outputFailure: CommandFailure? { firstOutputFailure.withLock { $0 } }

    /// Writes all bytes. After one failure nothing more is written, so that the output has no gap.
    public static func writeOutput(_ bytes: UnsafeRawBufferPointer) {
        guard outputFailure == nil, let reason = write(bytes, to: STDOUT_FILENO) else { return }
        firstOutputFailure.withLock { $0 = CommandFailure("standard output: \(reason)", exitCode: 6) }
    }

    static func writeError(_ text: String) {
        var text = text
        text.withUTF8 { _ = write(UnsafeRawBufferPointer($0), to: STDERR_FILENO) }
    }

    /// Empty only at the end of the input.
    public static func read(atMost limit: Int) throws(CommandFailure) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: limit)
        while true {
            let count = Glibc.read(STDIN_FILENO, &bytes, limit)
            if count >= 0 { return Array(bytes[..<count]) }
            if let reason = waitAfterError(STDIN_FILENO, for: POLLIN) {
                throw CommandFailure("standard input: \(reason)", exitCode: 3)
            }
        }
    }

    public static func readToEnd() throws(CommandFailure) -> [UInt8] {
        var bytes: [UInt8] = []
        while case let chunk = try read(atMost: 64 << 10), !chunk.isEmpty {
            bytes += chunk
            guard bytes.count <= Int32.max else {
                throw CommandFailure("standard input: exceeds the maximum request size", exitCode: 3)
            }
        }
        return bytes
    }

    /// Returns the reason of a failure.
    static func write(_ bytes: UnsafeRawBufferPointer, to descriptor: Int32) -> String? {
        var rest = bytes
        while !rest.isEmpty {
            let count = Glibc.write(descriptor, rest.baseAddress, rest.count)
            if count > 0 {
                rest = UnsafeRawBufferPointer(rebasing: rest[count...])
            } else if let reason = count == 0 ? "write returned 0 bytes" : waitAfterError(descriptor, for: POLLOUT) {
                return reason
            }
        }
        return nil
    }

    /// Returns nil when the call that set `errno` should be repeated, and otherwise the error's text.
    private static func waitAfterError(_ descriptor: Int32, for event: Int32) -> String? {
        var wanted = pollfd(fd: descriptor, events: Int16(event), revents: 0)
        if errno == EAGAIN, poll(&wanted, 1, -1) >= 0 { return nil }
        return errno == EINTR ? nil : String(cString: strerror(errno))
    }
}
