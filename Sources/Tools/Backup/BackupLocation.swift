import ClusterIdentity
import CommandLine
import Configuration
import Enrolment
import LocalHost

/// Where a command finds backups. What is nil comes from the settings.
public struct BackupLocation: Sendable {
    let url: String?
    let identity: String?
    /// nil for the package's.
    let configurationFile: String?

    public init(url: String? = nil, identity: String? = nil, configurationFile: String?) {
        (self.url, self.identity, self.configurationFile) = (url, identity, configurationFile)
    }

    /// The member whose configuration is beside that of the backups, or else the unit's.
    var member: MemberConfiguration? {
        guard let configurationFile, configurationFile != BackupFile.usualPath else { return HostMember.configuration() }
        let file: String = BackupFile.sibling("member.yaml", of: configurationFile)
        return PrivateFile.exists(file) ? try? .read(["--config-file", file], environment: [:]) : HostMember.configuration()
    }

    /// - Parameter decrypts: whether the identity is read.
    func open(decrypts: Bool, warn: @escaping @Sendable (String) -> Void) throws(CommandFailure) -> BackupCall {
        let command: Command = decrypts ? BackupCommand.restoration : BackupCommand.listing
        return try BackupCall(.read(CommandWords([], of: command), command: command, self), warn: warn)
    }
}
