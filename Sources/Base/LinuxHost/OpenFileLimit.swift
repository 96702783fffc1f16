import Glibc
import Synchronization

/// The limit on open files. Shells, systemd and containerd set a low soft limit for programs that use `select`, and expect the
/// others to raise it, as Go's runtime does for etcd.
public enum OpenFileLimit {
    private static let resource: __rlimit_resource_t = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
    private static let original: Mutex<rlim_t?> = Mutex(nil)

    private static var limits: rlimit {
        var limits: rlimit = rlimit(rlim_cur: 1024, rlim_max: 1024)
        getrlimit(resource, &limits)
        return limits
    }

    public static var current: Int { Int(clamping: limits.rlim_cur) }

    public static func raise() { original.withLock { $0 = setSoftLimit(limits.rlim_max) } }

    /// For starting another program, which may rely on the low limit.
    public static func withOriginal(_ body: () -> Int32) -> Int32 {
        original.withLock { original in
            let raised: rlim_t? = original.flatMap(setSoftLimit)
            defer { _ = raised.map(setSoftLimit) }
            return body()
        }
    }

    /// Returns the previous limit if it has changed.
    private static func setSoftLimit(_ value: rlim_t) -> rlim_t? {
        var new: rlimit = limits
        let old: rlim_t = exchange(&new.rlim_cur, with: value)
        return old != value && setrlimit(resource, &new) == 0 ? old : nil
    }
}
