import ClusterIdentity
import CommandLine
import Configuration
import Enrolment
import Glibc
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

    /// From a command line. A source may be a relative path, as for `quorate restore`; a destination may not.
    init(_ words: CommandWords, of command: Command) throws(CommandFailure) {
        var url: String? = words.values["to"]
        if let source = url, !source.isEmpty, command.flags.contains(where: { $0.isNamed("from") }) {
            url = try Self.resolve(source)
        }
        self.init(url: url, configurationFile: words.values["config-file"])
    }

    public static func resolve(_ source: String) throws(CommandFailure) -> String {
        if source.hasPrefix("s3://") || source.hasPrefix("file:///") { return source }
        var status: stat = stat()
        if stat(source, &status) == 0, status.st_mode & S_IFMT != S_IFDIR {
            throw .usage("\(source) is a file, not a directory of backups")
        }
        if source.hasPrefix("/") { return source }
        // realpath allocates its result.
        guard let path = realpath(source, nil) else {
            throw .usage("\(source): expected an existing directory, file:///PATH or s3://BUCKET/PREFIX")
        }
        defer { free(path) }
        return String(cString: path)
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
