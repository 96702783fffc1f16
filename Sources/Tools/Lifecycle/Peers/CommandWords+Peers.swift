import CommandLine
import Enrolment
import Formation
import Glibc
import LinuxHost

/// The flags `--peers` and `--secret-file`.
extension CommandWords {
    /// Whether both were given. One alone is an error.
    func usesPeers() throws(CommandFailure) -> Bool {
        guard (values["peers"] == nil) == (values["secret-file"] == nil) else {
            throw .usage("--peers and --secret-file must be given together")
        }
        guard values["peers"] == nil || values["cert"] == nil else {
            throw .usage("--peers needs a cluster that issues its own certificates, and cannot be used with --cert")
        }
        return values["peers"] != nil
    }

    func peers(defaultPort: UInt16?) throws(CommandFailure) -> PeerList {
        do { return try PeerList(parsing: values["peers"] ?? "", defaultPort: defaultPort ?? 2379) } catch {
            throw .usage("--peers: \(error)")
        }
    }

    func secret(for role: JoinToken.Role) throws -> JoinSecret {
        let path: String = values["secret-file"] ?? ""
        let bytes: [UInt8] = try SmallFile.contents(path == "-" ? "/dev/stdin" : path)
        let secret: JoinSecret
        do { secret = try JoinSecret(file: bytes) } catch { throw CommandFailure("\(path): \(error)") }
        guard secret.role == role else {
            throw CommandFailure(
                role == .member
                    ? "\(path) is the workers' secret, which admits only proxies"
                    : "\(path) is not a workers' secret: derive one with quorate invite proxy --secret-file FILE")
        }
        var status = stat()
        if stat(path, &status) == 0, status.st_mode & S_IROTH != 0 { Progress.warn("\(path) is world-readable: chmod 600") }
        return secret
    }

    func refuse(_ flags: String..., because reason: String) throws(CommandFailure) {
        if let flag = flags.first(where: { values[$0] != nil || isOn($0) }) { throw .usage("--\(flag) \(reason)") }
    }
}
