import Glibc

/// Where a ``RecordFile`` writes. It reports failures, and opens its path again if the file has been renamed or deleted.
final class RecordDestination: LogDestination, @unchecked Sendable {
    // Unchecked: `target` is used by `write` alone, which one thread calls.
    private var target: any LogDestination
    private let path: String
    private let rotation: LogFileRotation?
    private let report: @Sendable (RecordFile.Event) -> Void

    init(path: String, rotation: LogFileRotation?, report: @escaping @Sendable (RecordFile.Event) -> Void) throws(LogProblem) {
        (self.path, self.rotation, self.report) = (path, rotation, report)
        switch path {
        // The links in /dev cannot be opened for a socket, and must not be rotated.
        case "stdout", "/dev/stdout": target = DescriptorDestination(descriptor: 1)
        case "stderr", "/dev/stderr": target = DescriptorDestination(descriptor: 2)
        default: target = try FileDestination(path: path, rotation: rotation, isPrivate: true, now: WallTime.now)
        }
    }

    func write(_ line: [UInt8], level: LogLevel) -> Bool {
        guard followPath() else { return false }
        if target.write(line, level: level) { return true }
        let code: Int32 = errno
        report(.failed("write \(path): \(String(cString: strerror(code)).lowercased())"))
        return false
    }

    /// False if the file has been deleted and cannot be created again. A renamed one is then written to further.
    private func followPath() -> Bool {
        var (held, named): (stat, stat) = (stat(), stat())
        guard let file = target as? FileDestination, fstat(file.descriptor, &held) == 0, held.st_mode & S_IFMT == S_IFREG else {
            return true
        }
        file.noteSize(held.st_size)
        if stat(path, &named) == 0, named.st_ino == held.st_ino, named.st_dev == held.st_dev { return true }
        do throws(LogProblem) {
            target = try FileDestination(path: path, rotation: rotation, isPrivate: true, now: WallTime.now)
            report(.reopened)
            return true
        } catch {
            report(.failed(error.description))
            return held.st_nlink > 0
        }
    }
}
