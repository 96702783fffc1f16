import Backup
import CLinux
import CommandLine
import Configuration
import Enrolment
import Glibc
import LinuxHost
import LocalHost
import MemberAccess
import Records
import Synchronization

/// Where this host keeps its configuration, certificates and data: at the package's paths, or under `--dir`.
struct HostLayout {
    enum Role: String {
        case member, proxy

        /// The user of its unit.
        var user: String { self == .member ? "quorate" : "quorate-proxy" }
        var environmentFile: String { "/etc/default/quorate-\(self)" }
    }

    /// A second `flock` would fail within this process too.
    private static let locked = Mutex<Set<String>>([])

    /// nil for the package's paths and units.
    let directory: String?

    init(directory: String?) throws(CommandFailure) { self.directory = try directory.map(Self.absolute) }

    var usesUnits: Bool { directory == nil }
    var state: String { directory ?? "/var/lib/quorate" }
    var pki: PKIDirectory { PKIDirectory(state + "/pki") }
    var backupConfiguration: String { (directory ?? "/etc/quorate") + "/backup.yaml" }
    var promiseFile: String { state + "/promise.json" }
    var proxyPKI: String { data(.proxy) + "/pki" }

    /// nil for the package's. With `--dir`, those settings belong to another member.
    var backupSettingsFile: String? {
        usesUnits ? nil : PrivateFile.exists(backupConfiguration) ? backupConfiguration : "/dev/null"
    }
    /// nil if this host has no backup settings.
    var backups: BackupLocation? {
        backupSettingsFile == "/dev/null" ? nil : BackupLocation(configurationFile: backupSettingsFile)
    }

    /// So that a restore knows of a revocation or a rotation even if every host is lost a moment later.
    func storeRecordWithBackups() {
        guard let backups else { return }
        do { try Progress.briefly { try BackupQueries.storeRecord(at: backups) } } catch {
            Progress.note(
                "This command could not store the change with the backups (\(error)). The backup service does, if it runs.")
        }
    }

    func configurationFile(_ role: Role) -> String { (directory ?? "/etc/quorate") + "/\(role).yaml" }
    func user(_ role: Role) -> String? { usesUnits ? role.user : nil }
    func data(_ role: Role) -> String { state + "/\(role)" }

    /// Whether the file will be in ``pki`` once that directory has been replaced.
    func isStaged(_ path: String, in staging: PKIDirectory) -> Bool {
        path.hasPrefix(pki.path + "/") && PrivateFile.exists(staging.path + path.dropFirst(pki.path.count))
    }

    /// The configuration that the member runs with; nil if there is none.
    func member() throws -> MemberConfiguration? {
        let file = configurationFile(.member)
        guard usesUnits else { return PrivateFile.exists(file) ? try .read(["--config-file", file], environment: [:]) : nil }
        let arguments = EnvironmentFile.read(Role.member.environmentFile)?.words("DAEMON_ARGS") ?? []
        if arguments.contains(file), !PrivateFile.exists(file) { return nil }
        return try HostMember.readConfiguration(from: Role.member.environmentFile)
    }

    /// The configuration of a member that `init` or `join` has set up, whose keys this user can read.
    func managedMember() throws -> MemberConfiguration {
        guard let configuration = try member() else { throw CommandFailure("\(configurationFile(.member)) does not exist") }
        guard !configuration.pkiDirectory.isEmpty else {
            let file: String = configuration.configurationFile
            throw CommandFailure(
                "\(file.isEmpty ? Role.member.environmentFile : file) has no pki-dir: "
                    + "run this on a member that quorate init or join set up, or run quorate cert adopt first")
        }
        guard access(configuration.pkiDirectory, R_OK | W_OK | X_OK) == 0 else {
            let reason = String(cString: strerror(errno))
            throw CommandFailure("\(configuration.pkiDirectory): \(reason): this needs access to the CA's key, usually as root")
        }
        return configuration
    }

    func socket(of configuration: MemberConfiguration) -> MemberClient {
        MemberClient(dataDirectory: usesUnits ? nil : configuration.dataDirectory)
    }

    /// Checks that the role can be set up here, and keeps other commands out until this process exits.
    func prepare(for role: Role) throws {
        if usesUnits {
            guard let arguments = EnvironmentFile.read(role.environmentFile)?.words("DAEMON_ARGS"), getpwnam(role.user) != nil,
                access("/run/systemd/system", F_OK) == 0
            else {
                throw CommandFailure("this needs the quorate package and a running systemd; without them, pass --dir DIRECTORY")
            }
            guard arguments.contains(where: { $0.hasSuffix(configurationFile(role)) }) else {
                throw CommandFailure("DAEMON_ARGS in \(role.environmentFile) must have --config-file \(configurationFile(role))")
            }
        }
        try lock()
    }

    func lock(waits: Bool = false) throws {
        guard !Self.locked.withLock({ $0.contains(state) }) else { return }
        guard !usesUnits || geteuid() == 0 else { throw CommandFailure("run this as root, or pass --dir DIRECTORY") }
        if !PrivateFile.exists(state) { try LinuxDisk().createDirectory(state, permissions: 0o755) }
        let descriptor = open(state, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw CommandFailure("\(state): \(String(cString: strerror(errno)))") }
        // Earlier releases created the directory with root's umask, which may keep the units' users out.
        var status: stat = stat()
        if usesUnits, fstat(descriptor, &status) == 0, status.st_uid == 0, status.st_gid == 0, status.st_mode & 0o001 == 0 {
            fchmod(descriptor, status.st_mode & 0o7777 | 0o011)
        }
        guard flock(descriptor, waits ? LOCK_EX : LOCK_EX | LOCK_NB) == 0 else {
            throw CommandFailure(
                "another quorate init, join or leave is running in \(state), or another command that changes its member",
                exitCode: CommandFailure.inUse)
        }
        Self.locked.withLock { _ = $0.insert(state) }
    }

    /// Creates a directory that only the role's daemon can read.
    func createPrivateDirectory(_ path: String, for role: Role) throws {
        if !PrivateFile.exists(path) { try LinuxDisk().createDirectory(path, permissions: 0o700) }
        try handOver(path, to: role)
        if usesUnits { try LinuxDisk().syncDirectory(path) }
    }

    /// To the user of the role's unit.
    func handOver(_ path: String, to role: Role) throws {
        guard usesUnits, let user = getpwnam(role.user)?.pointee else { return }
        guard lchown(path, user.pw_uid, user.pw_gid) == 0 else {
            throw CommandFailure("\(path): \(String(cString: strerror(errno)))")
        }
    }

    /// Runs `body` with the file permissions of the directory's owner, so that root follows no link that a daemon has planted there.
    static func asOwner<Value>(of directory: String, _ body: () throws -> Value) rethrows -> Value {
        var owner = stat()
        guard geteuid() == 0, lstat(directory, &owner) == 0 else { return try body() }
        let (group, user) = (setfsgid(owner.st_gid), setfsuid(owner.st_uid))
        defer {
            setfsuid(uid_t(bitPattern: user))
            setfsgid(gid_t(bitPattern: group))
        }
        return try body()
    }

    static func hasData(_ directory: String) -> Bool { PrivateFile.exists(DataDirectory(directory).memberPath) }

    /// Symbolic links are kept, because certificate managers replace their targets.
    static func absolute(_ path: String) throws(CommandFailure) -> String {
        guard !path.isEmpty else { throw .usage("a path must not be empty") }
        var buffer = [CChar](repeating: 0, count: Int(PATH_MAX))
        guard path.hasPrefix("/") || getcwd(&buffer, buffer.count) != nil else {
            throw CommandFailure("the working directory: \(String(cString: strerror(errno)))")
        }
        let base = String(decoding: buffer.prefix { $0 != 0 }.map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
        return "/" + (base + "/" + path).split(separator: "/").filter { $0 != "." }.joined(separator: "/")
    }
}

extension LinuxDisk {
    /// Removes a directory of keys such that an interruption leaves all of it under its name, or nothing.
    func discard(_ path: String) throws {
        let trash = path + ".deleted"
        try removeTree(trash)
        if PrivateFile.exists(path) { try renameDurably(path, to: trash) }
        try removeIfPresent(trash)
    }

    func removeIfPresent(_ path: String) throws {
        var status = stat()
        guard lstat(path, &status) == 0 else { return }
        if status.st_mode & S_IFMT == S_IFDIR { try removeTree(path) } else { try remove(path) }
        try syncDirectory(parent(of: path))
    }
}
