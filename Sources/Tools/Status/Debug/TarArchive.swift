internal import CZlib
import CommandLine
import Glibc
import LinuxHost

/// Writes text files as a gzip-compressed ustar archive.
enum TarArchive {
    private static let blockSize: Int = 512

    /// The archive is new and private, and is removed after a failure.
    /// - Parameters:
    ///   - files: by name. With the folder, a name has at most 100 bytes.
    ///   - path: `-` for standard output.
    /// - Returns: false if the file exists.
    static func write(_ files: [String: String], in folder: String, time: Int64, to path: String) throws(CommandFailure) -> Bool {
        var tar: [UInt8] = []
        for (name, text) in files.sorted(by: { $0.key < $1.key }) {
            tar += header(folder + "/" + name, size: text.utf8.count, time: time)
            tar += field(text, (text.utf8.count + blockSize - 1) / blockSize * blockSize)
        }
        tar += field("", 2 * blockSize)

        if path == "-" {
            if compress(tar, into: STDOUT_FILENO) { return true }
            throw CommandFailure("cannot write to standard output: \(String(cString: strerror(errno)))")
        }
        // A signal must not leave a partial file.
        ProcessSignals.block()
        let descriptor: Int32 = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        if descriptor < 0, errno == EEXIST { return false }
        guard descriptor >= 0 else { throw CommandFailure("cannot create \(path): \(String(cString: strerror(errno)))") }
        defer { close(descriptor) }
        guard compress(tar, into: descriptor), fsync(descriptor) == 0 else {
            let reason: String = String(cString: strerror(errno))
            unlink(path)
            throw CommandFailure("cannot write \(path): \(reason)")
        }
        return true
    }

    private static func compress(_ bytes: [UInt8], into descriptor: Int32) -> Bool {
        // zlib closes the descriptor that it is given.
        guard let file = gzdopen(fcntl(descriptor, F_DUPFD_CLOEXEC, 0), "wb") else { return false }
        let isWritten: Bool = gzwrite(file, bytes, UInt32(clamping: bytes.count)) == bytes.count
        return gzclose(file) == Z_OK && isWritten
    }

    private static func header(_ name: String, size: Int, time: Int64) -> [UInt8] {
        // Name, mode, owner, group, size and time.
        let start: [UInt8] = [field(name, 100), octal(0o600, 8), octal(0, 8), octal(0, 8), octal(size, 12), octal(Int(time), 12)]
            .flatMap { $0 }
        // Type (a regular file), link target, format, and unused fields.
        let end: [UInt8] = field("0", 101) + field("ustar\u{0}00", 255)
        // The checksum's own field counts as spaces.
        let checksum: Int = (start + end).reduce(8 * 32) { $0 + Int($1) }
        return start + octal(checksum, 8) + end
    }

    private static func octal(_ value: Int, _ width: Int) -> [UInt8] {
        Array((String(repeating: "0", count: width) + String(value, radix: 8)).utf8.suffix(width - 1)) + [0]
    }

    private static func field(_ text: String, _ width: Int) -> [UInt8] {
        Array(text.utf8.prefix(width)) + [UInt8](repeating: 0, count: max(0, width - text.utf8.count))
    }
}
