import Glibc
import Synchronization

/// Keeps the log files of a process from taking the last space that its data needs.
public enum LogSpace {
    /// A file this small is always written, so that it can log why later lines are missing.
    private static let allowedBytes: UInt64 = 1 << 20
    private static let fullDevices: Mutex<[dev_t]> = Mutex([])

    /// From now on, lines for files on these devices are dropped, as on a full disk.
    public static func stop(on devices: [dev_t]) { fullDevices.withLock { $0 = devices } }

    static func permitsWriting(to descriptor: Int32, size: UInt64) -> Bool {
        let devices: [dev_t] = fullDevices.withLock { $0 }
        guard size >= allowedBytes, !devices.isEmpty else { return true }
        var status: stat = stat()
        return fstat(descriptor, &status) != 0 || !devices.contains(status.st_dev)
    }
}
