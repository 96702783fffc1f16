import Glibc
import LinuxHost
import TLS

/// The process's exit codes, for units and scripts.
public enum ExitCode {
    public static let success: Int32 = 0
    /// Wrong configuration; flags that do not parse give 2.
    public static let configuration: Int32 = 1
    /// Bytes on disk that cannot be right: the member refuses to serve them.
    public static let corrupt: Int32 = 65
    /// A listener cannot be opened.
    public static let cannotListen: Int32 = 69
    /// A first start cannot reach its peers or resolve their names. Like the above, it may be due to a network that is not up yet.
    public static let unavailable: Int32 = cannotListen
    /// A read, write or sync failed, or files are missing that a mount may yet bring.
    public static let diskFailure: Int32 = 74
    /// Another process holds the data directory.
    public static let locked: Int32 = 75
    /// This member was removed from the cluster: starting it again is pointless.
    public static let removed: Int32 = 76
    /// `quorate restart`: the unit is to start the member again.
    public static let restart: Int32 = 77

    /// The same for a process of this name: units that were made for etcd start again whatever ends with a failure, and etcd ends with 0.
    public static func removed(startedAs program: String) -> Int32 {
        program.utf8.split(separator: UInt8(ascii: "/")).last.map { $0.elementsEqual("etcd".utf8) } ?? false ? success : removed
    }

    /// After a file that the configuration names could not be loaded. See `LateFiles` for `managed`.
    public static func after(_ error: TLSError, managed: String) -> Int32 {
        guard case .disk(let cause) = error, LateFiles.mayAppear(after: cause, managed: managed) else { return configuration }
        return diskFailure
    }

    /// After one of these log files could not be opened.
    public static func after(outputs: [String]) -> Int32 { LateFiles.mayAppear(outputs: outputs) ? diskFailure : configuration }

    /// The `errno` value that says nearly the same, for systemd.
    public static func errno(for code: Int32) -> Int32 {
        switch code {
        case corrupt: EUCLEAN
        case cannotListen: EADDRNOTAVAIL
        case diskFailure: EIO
        case locked: EBUSY
        case removed: ESHUTDOWN
        default: EINVAL
        }
    }
}
