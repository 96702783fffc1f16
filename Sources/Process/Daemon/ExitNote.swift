import Bytes
import Glibc
import LinuxHost
import Telemetry

/// Why a daemon is not running, for `quorate status`. Failures to store it are ignored, because the log has the reason too.
public struct ExitNote: Sendable {
    private let directory: String

    /// - Parameter directory: if it is empty or does not exist, nothing is stored.
    public init(in directory: String) { self.directory = directory }

    private var path: String? { directory.isEmpty || access(directory, F_OK) != 0 ? nil : directory + "/.last-exit" }

    public var text: String? { path.flatMap(SmallFile.text) }

    public func store(_ text: String) {
        if let path {
            try? SmallFile.replace(path, with: Array(text.utf8.prefix(4_096)), permissions: 0o600, ownedLikeDirectory: true)
        }
    }

    public func store(exitCode: Int32, reason: String) {
        store("it exited at \(CalendarTime(seconds: SystemClock.wallSeconds()).rfc3339) with code \(exitCode): \(reason)")
    }

    public func clear() { if let path { unlink(path) } }
}
