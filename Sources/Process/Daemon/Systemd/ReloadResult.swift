import Glibc
import LinuxHost

/// The file by which the units' `ExecReload=` learns whether a reload has worked: it holds the error, or nothing. The unit deletes it
/// before it sends SIGHUP, and waits for it to return.
enum ReloadResult {
    static func store(problem: String?) {
        guard NotifySocket.isOwnUnit, let list = getenv("RUNTIME_DIRECTORY").map({ String(cString: $0) }),
            let directory = list.split(separator: ":").first
        else { return }
        // Without the file the unit only sends the signal, and the status line still shows a failure.
        _ = SmallFile.write(Array((problem.map { $0 + "\n" } ?? "").utf8), to: directory + "/reload-error", permissions: 0o600)
    }
}
