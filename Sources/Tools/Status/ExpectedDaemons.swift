import Addresses
import Configuration
import Glibc
import LocalHost
import TLS

extension StatusCommand.Place {
    /// Whether a failed query means that a daemon is down which should run.
    func isDown(_ problem: LocalPages.Problem) -> Bool {
        // A URL that was passed, or the only daemon of a container.
        guard unit != nil || directory != nil else { return true }
        guard let unit, case let state = HostUnits.property("ActiveState", of: unit), !state.isEmpty else {
            return isSetUp && !isLockedOut(problem)
        }
        if state == "inactive" { return (try? HostUnits.query(["is-enabled", unit]))?.text.hasPrefix("enabled") == true }
        return state != "active" || !isLockedOut(problem)
    }

    /// Without systemd, only files show what should run. The package installs a configuration for every daemon, and `init` writes one for
    /// the backup service, so those count only once they have been started.
    private var isSetUp: Bool {
        func exists(_ path: String) -> Bool { access(path, F_OK) == 0 }
        if let member { return !member.pkiDirectory.isEmpty || exists(member.dataDirectory + "/member") }
        guard let directory else { return exists(address.socketPath) }
        // `leave` removes member.yaml, and keeps the backups.
        return spool == nil || exists(address.socketPath) && exists(directory + "/member.yaml")
    }

    /// This user, or the certificate, cannot query the daemon, which says nothing about its health.
    private func isLockedOut(_ problem: LocalPages.Problem) -> Bool {
        func isDenied(_ path: String, _ mode: Int32) -> Bool { access(path, mode) != 0 && errno == EACCES }
        guard address.isSecure else { return isDenied(address.socketPath, W_OK) }
        let files: [String] = [security.trustedAuthorityFile, security.certificateFile, security.keyFile].filter { !$0.isEmpty }
        guard files.allSatisfy({ access($0, R_OK) == 0 }) else { return files.contains { isDenied($0, R_OK) } }
        return problem.isRejection
    }
}
