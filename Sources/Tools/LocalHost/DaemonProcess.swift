import CommandLine
import Configuration
import LinuxHost

/// The settings of a running daemon for which no unit names them, such as process 1 of kubeadm's pod.
public enum DaemonProcess {
    case member(MemberConfiguration)
    case proxy(ProxyConfiguration)

    /// Nil if the process is neither, or if this user may not read its environment.
    public static func find(_ process: Int32) -> DaemonProcess? {
        guard let commandLine = SmallFile.read("/proc/\(process)/cmdline"),
            let environment = SmallFile.read("/proc/\(process)/environ")
        else {
            return nil
        }
        var variables: [String: String] = [:]
        for entry in strings(in: environment) {
            let (name, value): (String, String?) = entry.cut(at: "=")
            variables[name] = value
        }
        let words: [String] = strings(in: commandLine)
        let program: String = String(words.first?.split(separator: "/").last ?? "")
        let flags: [String] = Array(words.dropFirst(program == "etcd" ? 1 : 2))
        switch (program.hasPrefix("quorate") ? "quorate" : program, words.dropFirst().first) {
        case ("etcd", _), ("quorate", "member"): return (try? MemberConfiguration.read(flags, environment: variables)).map(member)
        case ("quorate", "proxy"): return (try? ProxyConfiguration.read(flags, environment: variables)).map(proxy)
        default: return nil
        }
    }

    /// Each string ends with a null byte, and may be empty.
    private static func strings(in bytes: [UInt8]) -> [String] {
        bytes.split(separator: 0, omittingEmptySubsequences: false).dropLast().map { String(decoding: $0, as: UTF8.self) }
    }
}
