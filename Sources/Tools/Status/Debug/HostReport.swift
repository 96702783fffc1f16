import CommandLine
import LinuxHost
import LocalHost

/// The file of `quorate debug` that describes the whole host.
enum HostReport {
    static func job(version: String) -> DebugContents.Job {
        .file("host.txt") {
            let paths: [String] = [
                "/proc/version", "/etc/os-release", "/proc/uptime", "/proc/loadavg", "/proc/meminfo", "/proc/pressure/cpu",
                "/proc/pressure/io", "/proc/pressure/memory",
            ]
            return "Quorate \(version)\nhost \(HostName.current)\ntime \(TimeText.text(SystemClock.wallSeconds()))\n"
                + paths.map { "\n# \($0)\n\(SmallFile.text($0) ?? "not readable\n")" }.joined()
        }
    }
}
