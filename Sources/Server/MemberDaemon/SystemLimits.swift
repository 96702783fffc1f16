import Glibc
import LinuxHost
import NIOCore

extension System {
    /// Client connections this process may hold: its open files, less 150 that the member needs for itself, as in etcd.
    static var connectionLimit: Int {
        max(16, OpenFileLimit.current - 150)
    }

    /// Keeps every page in memory that the process has touched, those of the page file among them. Returns why it cannot be done.
    static func lockMemory(isDryRun: Bool = false) -> String? {
        // MCL_ONFAULT, which Swift's Glibc lacks: stacks and mappings are larger than what is used of them.
        let onFault: Int32 = 4
        guard mlockall(Int32(MCL_CURRENT) | (isDryRun ? 0 : Int32(MCL_FUTURE)) | onFault) == 0 else {
            let reason: String = String(cString: strerror(errno))
            return "--memory-mlock: \(reason): raise the locked memory limit (LimitMEMLOCK=infinity in the unit)"
        }
        if isDryRun { munlockall() }
        return nil
    }
}
