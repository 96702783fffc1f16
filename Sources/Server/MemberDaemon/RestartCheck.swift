import Bytes
import ClusterIdentity
import Configuration
import Daemon
import Glibc
import LinuxHost
import Member
import NIOCore
import Records
import Telemetry

/// Finds out in a running member whether it could start with another configuration. It opens no data, and blocks.
struct RestartCheck: Sendable {
    let current: MemberConfiguration
    let inherited: InheritedSockets
    private let dropInsAtStart: [String] = RestartCheck.dropIns

    /// - Parameter isUnit: systemd starts the member again, with the unit as it is by then.
    func run(_ next: MemberConfiguration, _ status: MemberStatus, isUnit: Bool) throws {
        // This process cannot test a new ReadWritePaths=, LogsDirectory= or limit. The command checks the first two.
        let mayGainAccess: Bool = isUnit && Self.dropIns != dropInsAtStart
        try checkData(next, status)
        try next.requireManagedCertificates(running: current.pkiDirectory)
        try next.checkOutputFiles { _, code in !mayGainAccess || code != EROFS && code != ENOENT }
        let required: StartRequirements = try StartRequirements(next, inherited, Log(LogOptions(outputs: ["/dev/null"])))
        try required.listeners.checkCanReplace(MemberSockets.plan(current, inherited), reusesPort: next.socketReusePort)
        if next.memoryLock, !current.memoryLock, !mayGainAccess, let problem = System.lockMemory(isDryRun: true) {
            throw ConfigurationError(problem)
        }
    }

    private func checkData(_ next: MemberConfiguration, _ status: MemberStatus) throws {
        _ = try next.startsProxy { access(next.dataDirectory + "/" + $0, F_OK) == 0 }
        for path in [\DataDirectory.pageFilePath, \.walPath] {
            let (old, new): (String, String) = (current.directory[keyPath: path], next.directory[keyPath: path])
            var (used, found): (stat, stat) = (stat(), stat())
            // A copy of a running member's files lacks the latest writes and votes.
            guard
                old == new
                    || stat(new, &found) == 0
                        && (stat(old, &used) != 0 || (used.st_dev, used.st_ino) == (found.st_dev, found.st_ino))
            else { throw ConfigurationError("the member uses \(old), not \(new): stop it before you move its data") }
        }
        guard next.compatibilityVersion != .automatic else { return }
        let release: ClusterVersion = try ClusterVersion(parsing: next.compatibilityVersion.etcdVersion)
        if let reason = release.refusal(of: status.membership.clusterVersion, status.membership.downgrade) {
            throw ConfigurationError("--compatibility-version: " + reason)
        }
    }

    /// The lines of the unit's drop-ins that may grant access. A file that the member cannot read stands for itself.
    private static var dropIns: [String] {
        ["/etc", "/run"].flatMap { root -> [String] in
            let unit: String = root + "/systemd/system/quorate-member.service"
            return [unit] + ((try? LinuxDisk().list(unit + ".d"))?.map { unit + ".d/" + $0 } ?? [unit + ".d"])
        }.flatMap { path -> [String] in
            var status: stat = stat()
            guard stat(path, &status) == 0 else { return [] }
            guard let text = SmallFile.text(path) else { return ["\(path) \(status.st_ctim.tv_sec)"] }
            return TextLines.lines(text).filter { line in
                ["Paths", "Directory", "Protect", "MEMLOCK", "Capabilit"].contains { line.contains($0) }
            }
        }
    }
}
