import Addresses
import ClusterAccess
import ClusterIdentity
import CommandLine
import Configuration
import Enrolment
import Glibc
import LinuxHost
import LocalHost
import ObjectStorage

/// What a command of backups was told: flags count before the configuration file.
struct BackupSettings: Sendable {
    let words: CommandWords
    /// What the file says, with the password that it points to.
    let context: [String: String]
    /// What the file says.
    let fileValues: [String: String]
    /// nil where backups are in ``spool`` itself.
    let bucket: String?
    let serverSideEncryption: ServerSideEncryption?
    /// The file that systemd passes to the backup unit. Commands need it too: `cert revoke` stores its change with the backups.
    let serviceCredentials: String
    /// Where this host prepares what it stores.
    let spool: String
    let spoolLimit: Int
    let keys: BackupKeys
    let retention: BackupRetention
    let schedule: BackupSchedule
    /// How often changes are stored; zero for never.
    let interval: Duration
    /// Several hosts write to the same place.
    let isShared: Bool
    /// Whether backups are read again and, from time to time, restored to try them.
    let verifies: Bool
    let pages: [EndpointAddress]
    let clusterName: String?
    /// Empty unless the cluster is a StatefulSet.
    let bootstrapRequest: String
    let storesAuthorities: Bool
    /// What new hosts should inherit.
    let defaults: BackupDefaults
    /// nil if this host has none.
    let member: MemberConfiguration?
    /// Of that member.
    let pki: PKIDirectory?
    /// The destination is this host's default directory, of which a clone has its own copy.
    let isPrivate: Bool
    /// A cluster is configured, and querying it needs no password from the terminal.
    let mayQueryCluster: Bool

    /// nil until this host's member has run.
    var localRecord: ClusterRecord? { (pki?.record { _ in }).flatMap { $0.cluster == 0 ? nil : $0 } }

    /// Of all backup commands. They are the keys of the configuration file too.
    static let flags = BackupRows.flags + ControlOptions.flags
    static let usualPlace = "/var/lib/quorate/backup"
    private static let usualSpoolLimit = 1 << 30

    /// Whatever is wrong ends with the status after which systemd does not start the unit again.
    static func read(_ words: CommandWords, command: Command, _ location: BackupLocation? = nil) throws(CommandFailure)
        -> BackupSettings
    {
        do throws(CommandFailure) {
            let location: BackupLocation = if let location { location } else { try BackupLocation(words, of: command) }
            return try BackupSettings(words, location, file: try file(location.configurationFile, command), command)
        } catch {
            throw .usage(error.description)
        }
    }

    init(_ words: CommandWords, _ location: BackupLocation, file: [String: String], _ command: Command)
        throws(CommandFailure)
    {
        let options = ControlOptions(words, context: file)
        (self.words, fileValues) = (words, file)
        // Secrets are read only by the commands that use them: the others work on hosts that do not have them.
        let opens = command.name == "backup verify" || command.name == "backup restore"
        let asks = command.name == "backup run" || command.name == "backup create" || words.isOn("into-cluster")
        var context = file
        if asks {
            if let password = try Self.password(options) { context["password"] = password }
            // Names that cannot be looked up now may be found later.
            if options.text("discovery-srv").isEmpty { _ = try ControlOptions(words, context: context).settings() }
        } else if !options.text("password-file").isEmpty, let password = try? Self.password(options) {
            context["password"] = password
        }
        let member: MemberConfiguration? = location.member
        self.member = member
        pki = member.flatMap { $0.pkiDirectory.isEmpty ? nil : PKIDirectory($0.pkiDirectory) }
        let user: String = options.text("user")
        mayQueryCluster =
            (member != nil || !options.text("endpoints").isEmpty || !options.text("discovery-srv").isEmpty)
            && (user.isEmpty || user.contains(":") || !ControlOptions(words, context: context).text("password").isEmpty)
        self.context = context
        let identity = location.identity ?? options.text("identity")
        // An empty variable does not turn the file's encryption off.
        let given = options.text("encrypt-to")
        let recipients = given.isEmpty ? words.values["encrypt-to"] ?? file["encrypt-to"] : given
        keys = try BackupKeys(recipients: recipients, identities: opens && !identity.isEmpty ? identity : nil)
        storesAuthorities = try options.isOn("store-ca-keys")
        guard !storesAuthorities || !keys.recipients.isEmpty else { throw .usage("--store-ca-keys requires --encrypt-to") }
        bootstrapRequest = options.text("bootstrap-request")
        clusterName = options.text("cluster-name").isEmpty ? nil : options.text("cluster-name")
        guard clusterName.map(NodeName.isValid) != false else { throw .usage("--cluster-name: expected \(NodeName.rule)") }
        // A destination that is named for one command is not the cluster's.
        defaults = BackupDefaults(
            command.name != "backup run"
                ? file : BackupDefaults.names.reduce(into: [:]) { $0[$1] = words.truth($1)?.description ?? options.text($1) })
        let url = location.url ?? options.text("to")
        guard url.isEmpty || ["s3://", "file:///", "/"].contains(where: { url.hasPrefix($0) }) else {
            let isSource: Bool = location.url != nil && command.flags.contains { $0.isNamed("from") }
            throw .usage("\(isSource ? "--from" : "--to") \(url): expected file://\(Self.usualPlace) or s3://BUCKET/PREFIX")
        }
        bucket = url.hasPrefix("s3://") ? url : nil
        serverSideEncryption = try Self.serverSideEncryption(options)
        serviceCredentials = BackupFile.sibling("aws-credentials", of: location.configurationFile ?? BackupFile.usualPath)
        // A directory named on the command line overrides the file's bucket, and that bucket's settings with it.
        let isMeantForThisPlace = location.url == nil || words.values["sse"] != nil || words.values["sse-kms-key-id"] != nil
        if serverSideEncryption != nil, bucket == nil, isMeantForThisPlace {
            throw .usage(
                "--sse and --sse-kms-key-id require --to s3://BUCKET/PREFIX; to encrypt a directory's backups, use --encrypt-to")
        }
        isShared = try options.isOn("shared") || url.hasPrefix("s3://")
        spool = Self.spool(options, url: url)
        let isDefault: Bool = pki.map { BackupFile.sibling("backup", of: $0.path) } == spool
        isPrivate = !isShared && isDefault
        spoolLimit = try Self.size(options.text("spool-limit"))
        switch options.text("verify") {
        case "", "after-each": verifies = true
        case "never": verifies = false
        case let text: throw .usage("--verify \(text): expected after-each or never")
        }
        var retention = BackupRetention(countsUnverified: !verifies)
        retention.hourly = try Self.count("keep-hourly", options) ?? retention.hourly
        retention.daily = try Self.count("keep-daily", options) ?? retention.daily
        retention.weekly = try Self.count("keep-weekly", options) ?? retention.weekly
        retention.log = try Self.duration("keep-log", options)?.components.seconds ?? retention.log
        self.retention = retention
        interval = try Self.duration("log-interval", options) ?? .seconds(10)
        let rhythm = options.text("schedule")
        do throws(BackupSchedule.Problem) { schedule = try BackupSchedule(rhythm.isEmpty ? "0 */6 * * *" : rhythm) } catch {
            throw .usage("--schedule: \(error)")
        }
        let urls = options.text("listen-metrics-urls")
        pages = urls.isEmpty ? [] : try options.addresses(urls, isSecure: false)
        guard pages.allSatisfy({ $0.scheme == .http }) else { throw .usage("--listen-metrics-urls \(urls): expected http://") }
    }

    static func file(_ named: String?, _ command: Command) throws(CommandFailure) -> [String: String] {
        let path = named ?? BackupFile.usualPath
        if let file = SmallFile.read(path) {
            return try BackupFile.flags(in: file, path: path, known: command.flags)
        }
        let reason = String(cString: strerror(errno))
        // Settings that cannot be read are not the same as none.
        guard named == nil, access(path, F_OK) != 0 else {
            throw CommandFailure("cannot read \(path): \(reason)")
        }
        return [:]
    }

    /// A finished file takes its place in a directory by its name alone, which works within one file system.
    static func spool(_ options: ControlOptions, url: String) -> String {
        let named: String = options.text("spool-dir")
        if url.hasPrefix("s3:") { return named.isEmpty ? usualPlace : named }
        return url.isEmpty ? usualPlace : String(url.hasPrefix("file://") ? url.dropFirst(7) : url[...])
    }

    static func socket(in spool: String) -> String { spool + "/backup.sock" }

    /// Where the service writes changes first.
    var changesDirectory: String { bucket.map { SpooledStorage.directory(for: $0, in: spool) } ?? spool }

    func workplace(of cluster: String) -> String { spool + "/" + cluster }

    // MARK: Values

    /// nil where none is missing. It is asked for once, however many clients log in with it.
    private static func password(_ options: ControlOptions) throws(CommandFailure) -> String? {
        let user = options.text("user")
        guard !user.isEmpty, !user.contains(":"), options.text("password").isEmpty else { return nil }
        let path = options.text("password-file")
        guard !path.isEmpty else { return try Password.ask("Password: ") }
        let file: PasswordFile = PasswordFile(path)
        var status = stat()
        // The group's bits are left alone: systemd hands credentials over by an access list, which shows in them.
        guard stat(file.path, &status) != 0 || status.st_mode & 0o007 == 0 else {
            throw .usage("--password-file \(file.path) is world-accessible: chmod 600")
        }
        do { return ArgumentBytes.text(try file.read()) } catch { throw .usage("--password-file \(error)") }
    }

    private static func serverSideEncryption(_ options: ControlOptions) throws(CommandFailure) -> ServerSideEncryption? {
        let (name, key) = (options.text("sse"), options.text("sse-kms-key-id"))
        guard !name.isEmpty || !key.isEmpty else { return nil }
        guard let method = name.isEmpty ? .kms : ServerSideEncryption.Method(rawValue: name) else {
            throw .usage("--sse \(name): expected AES256, aws:kms or aws:kms:dsse")
        }
        guard let encryption = ServerSideEncryption(method, kmsKeyID: key) else {
            throw .usage(
                method == .s3 ? "--sse-kms-key-id requires --sse aws:kms" : "--sse-kms-key-id: expected a key's ID, ARN or alias")
        }
        return encryption
    }

    private static func count(_ name: String, _ options: ControlOptions) throws(CommandFailure) -> Int? {
        let text = options.text(name)
        guard !text.isEmpty else { return nil }
        guard let count = Int(text), count >= 0 else { throw .usage("--\(name) \(text): expected a number") }
        return count
    }

    /// As Go writes it, or whole days.
    private static func duration(_ name: String, _ options: ControlOptions) throws(CommandFailure) -> Duration? {
        let text = options.text(name)
        guard !text.isEmpty else { return nil }
        guard let duration = try? DurationText.parseAllowingDays(text), duration >= .zero else {
            throw .usage("--\(name) \(text): expected a duration such as 10s, 12h or 7d")
        }
        return duration
    }

    /// A number of bytes, or of KiB, MiB and GiB.
    private static func size(_ text: String) throws(CommandFailure) -> Int {
        guard !text.isEmpty else { return usualSpoolLimit }
        let digits = text.prefix { $0.isASCII && $0.isNumber }
        let units = ["": 0, "KiB": 10, "MiB": 20, "GiB": 30]
        guard let count = Int(digits), let shift = units[text.dropFirst(digits.count).filter { $0 != " " }],
            count <= Int.max >> shift
        else { throw .usage("--spool-limit \(text): expected a size such as 1GiB") }
        return count << shift
    }
}
