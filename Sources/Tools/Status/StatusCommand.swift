import Addresses
import Backup
import Bytes
import ClusterAccess
import ClusterIdentity
import CommandLine
import Configuration
import Daemon
import Enrolment
import Glibc
import LinuxHost
import LocalHost
import MemberAccess
import MemberControl
import Rebuild
import Records
import TLS
import Telemetry

/// `quorate status [URL...]`: how the member and the proxy of this host do, one line each, asked at their own pages. Without URLs
/// those are asked that the units' configuration names, with the certificates named there.
public enum StatusCommand {
    /// A daemon to ask.
    struct Place {
        var name: String
        var address: EndpointAddress
        var security: TLSClientSettings
        /// The unit whose configuration named it.
        var unit: String?
        var member: MemberConfiguration?
        /// Of a backup service.
        var spool: String?
        /// Set if the configuration file is invalid.
        var fileWarning: String?
        /// Of `--dir`.
        var directory: String?

        /// With `--dir`, the backup service need never have been started, and its response does not stand in for the member's.
        var isOptional: Bool { spool != nil && unit == nil }
    }

    static let tlsFlags: [Flag] = [.caFile, .certificate, .privateKey, .skipVerification].shared(
        in: FlagGroup("TLS flags", "For the URLs that are passed to status and debug."))

    public static let command: Command = Command(
        "status [URL...]", "Show the status of this host's member, proxy and backup service, one line each.",
        tlsFlags + [Flag("dir", "DIRECTORY", "Show the daemons that init or join set up in this directory.")],
        notes:
            "URLs are http://HOST:PORT, https://HOST:PORT or unix:PATH. By default, the URLs and certificates come from the "
            + "configuration of the systemd units, or of the member or proxy that is process 1 of this container. "
            + "Each line begins with healthy, learner (and healthy), "
            + "UNHEALTHY, disabled (the unit is not enabled), no answer, or ? (no metrics). "
            + "Exit status: 0 if all are healthy, 1 if one is unhealthy, or should run and does not respond, 2 if none responds.",
        examples: [
            "Check everything that runs on this host": "",
            "Check a member through its metrics port": "http://127.0.0.1:2381",
        ], run: run
    ).reporting()

    private static func run(_ call: CommandCall) -> Int32 {
        ProcessSignals.unblock()
        let places: [Place]
        do { places = try named(call) } catch { return call.failUsage(error) }
        let code: Int32 = check(places.isEmpty ? configuredPlaces() : places) { print($0) }
        CommandReport.set("healthy", .bool(code == 0))
        return code
    }

    /// How a member begins its refusal while it has no metrics yet.
    private static let unavailableStates: [String] = ["the member is suspended", "the member is starting"]

    /// Returns the exit code.
    static func check(_ places: [Place], print: (_ line: String) -> Void) -> Int32 {
        let client = MemberClient()
        var answers = 0
        var isAllHealthy = true
        for var place in places {
            func show(_ state: DaemonStatus.State, _ detail: String, _ figures: DaemonFigures? = nil) {
                let line = DaemonStatus(place: place, state: state, detail: detail, figures: figures)
                print(line.text)
                line.report()
            }
            // The old address may belong to another host by now, so it is not queried.
            if let lost = place.member.flatMap(LostAddress.init) {
                (answers, isAllHealthy) = (answers + 1, false)
                show(.unhealthy, lost.advice)
                continue
            }
            let settings: String = SettingsStatus.warnings(locating: &place).map { ", " + $0 }.joined()
            func report(_ found: DaemonFigures) {
                if !place.isOptional { answers += 1 }
                var figures: DaemonFigures = found
                if figures.role == "proxy" { figures.proxyEndpoints = proxyEndpoints(of: place) }
                let (isReady, reason): (Bool, String) = readiness(of: place, figures, client)
                figures.hasFailedRead = !isReady && figures.headline == nil
                // A member whose quota is full is ready for reads, and still nobody would call it healthy.
                let certificates = ExpirySummary(figures.summary)
                let isHealthy =
                    isReady && figures.alarms.isEmpty && ![.full, .unavailable].contains(figures.verdict)
                    && !certificates.hasExpired && figures.summary.forks.isEmpty
                isAllHealthy = isAllHealthy && isHealthy
                let state: DaemonStatus.State = !isHealthy ? .unhealthy : figures.isLearner ? .learner : .healthy
                let line: String =
                    certificates.added(to: figures.line + reason + (figures.verdict.map { ", " + $0.text } ?? ""))
                    + remarks(on: place, figures, client)
                    + pkiWarning(of: place) + settings
                show(state, line.onOneLine + pendingRestart(of: place), figures)
            }
            switch client.status(at: place.address, place.security) {
            case .success(.summary(let summary)): report(DaemonFigures(summary))
            case .success(.metrics(let page)): report(DaemonFigures(page))
            case .success(.refusal(503, let text)) where Self.unavailableStates.contains(where: text.hasPrefix):
                (answers, isAllHealthy) = (answers + 1, false)
                show(.unhealthy, String(text.dropLast()).onOneLine + settings.onOneLine)
            case .success(.refusal(let status, let text)):
                let guess = status == 400 && !place.address.isSecure ? LocalPages.guessOfTLS : ""
                // A member under repair, or a pod that waits, gives the reason.
                let reason: Substring? = status == 503 ? text.prefix(500).split(separator: "\n").first : nil
                let detail: String = reason.map { ": " + String($0).onOneLine } ?? guess
                if status == 503 || place.unit == nil && place.directory == nil { isAllHealthy = false }
                show(.unknown, "no metrics: HTTP status \(status)\(detail)\(settings.onOneLine)")
            case .failure(let problem) where problem.isExpiredCertificate(usesDaemonCertificate: place.unit != nil):
                (answers, isAllHealthy) = (answers + 1, false)
                show(.unhealthy, problem.reason.onOneLine)
            case .failure(let problem):
                if let unit = place.unit, HostUnits.isDisabled(unit) {
                    show(.disabled, "\(unit) is not enabled")
                } else if let reason = place.spool.flatMap({ ExitNote(in: $0).text }) {
                    isAllHealthy = false
                    show(.unhealthy, "it cannot start, or lacks credentials: \(reason.onOneLine)")
                } else if case let isDown = place.isDown(problem), isDown || !place.isOptional {
                    if isDown { isAllHealthy = false }
                    show(
                        .silent,
                        "\(problem.reason.onOneLine)\(lastExit(of: place).map { "; " + $0.onOneLine } ?? "")"
                            + settings.onOneLine
                    )
                }
            }
        }
        return answers == 0 ? 2 : isAllHealthy ? 0 : 1
    }

    /// Continues the status line.
    private static func remarks(on place: Place, _ figures: DaemonFigures, _ client: MemberClient) -> String {
        let others: OtherMembers = OtherMembers(of: place.member, client)
        let expiring: [String: Int64] = figures.summary.expiringClients.merging(others.expiringClients, uniquingKeysWith: min)
        let cutOff: String? =
            place.unit == HostUnits.proxy[1] && figures.role == "proxy" ? UpgradeCheck.warning(figures.proxyEndpoints) : nil
        let parts: [[String]] = [
            cutOff.map { ["WARNING: " + $0] } ?? [],
            figures.auditWarnings, others.warnings,
            ExpirySummary.warnings(ofClients: expiring),
            DiskStatus.warnings(figures.summary, place.member), place.member.map(DiskStatus.setAside) ?? [],
        ]
        return parts.joined().map { ", " + $0 }.joined()
    }

    private static func proxyEndpoints(of place: Place) -> JSON? {
        try? JSON(parsing: LocalPages().get(place.address, "/proxy/endpoints", place.security).get().body)
    }

    /// The reason continues the status line. It is empty if the daemon's figures explain a failure.
    private static func readiness(of place: Place, _ figures: DaemonFigures, _ client: MemberClient) -> (Bool, reason: String) {
        if figures.etcdVersion != nil {
            return client.healthFailure(place.address, place.security).map { (false, ", /health fails: " + $0) } ?? (true, "")
        }
        guard figures.headline == nil else { return (false, "") }
        let needsReason: Bool = figures.role == "member" && figures.summary.hasLeader && figures.alarms.isEmpty
        // A learner is never ready for clients, and that is no fault.
        switch client.failure(of: figures.isLearner ? .readinessOfLearner : .readiness, at: place.address, place.security) {
        case .success(nil): return (true, "")
        case .success(let text?) where figures.role == "backup": return (false, ", " + text.dropLast())
        case .success(let text?) where needsReason:
            return (false, ", /readyz fails: " + (text.split(separator: "\n").first { $0.hasPrefix("[-]") }?.dropFirst(3) ?? ""))
        case .failure(let problem) where needsReason: return (false, ", /readyz fails: " + problem.reason)
        default: return (false, "")
        }
    }

    private static func lastExit(of place: Place) -> String? {
        if let member = place.member {
            if let text = ExitNote(in: member.pkiDirectory).text { return text }
            if let suspension = try? RebuildFiles(LinuxDisk(), DataDirectory(member.dataDirectory)).suspension() {
                return suspension.explanation
            }
        }
        // Only systemd knows of a process that was killed, or that could not read its configuration.
        guard let unit = place.unit, case let result = HostUnits.property("Result", of: unit), !["", "success"].contains(result)
        else { return nil }
        let text: String = HostUnits.property(
            ["exit-code", "watchdog"].contains(result) ? "StatusText" : "ExecMainStatus", of: unit)
        return "it last ended with \(result): \(text)"
    }

    private static func pkiWarning(of place: Place) -> String {
        guard let path = place.member?.pkiDirectory, !path.isEmpty else { return "" }
        let pki: PKIDirectory = PKIDirectory(path)
        // A serving member does not need these files, so their damage would first show in a disaster.
        do {
            if access(pki.recordFile, R_OK) == 0 { _ = try pki.storedRecord() }
            if access(pki.keyFile(.client), R_OK) == 0 { _ = try pki.authorityFiles() }
        } catch { return ", WARNING: \(error)" }
        return (try? pki.rotation())?.stage.advice.map { ", WARNING: " + $0 } ?? ""
    }

    /// A member of an earlier release does not know of the restart that the package's upgrade has scheduled.
    private static func pendingRestart(of place: Place) -> String {
        guard place.unit == HostUnits.member, HostUnits.isRunning(HostUnits.restartUnit) else { return "" }
        let reason = HostUnits.property("StatusText", of: HostUnits.restartUnit)
        return reason.isEmpty ? "" : ", restart pending: " + reason.onOneLine
    }

    // MARK: what the command line names

    private static func named(_ call: CommandCall) throws(CommandFailure) -> [Place] {
        let words = try call.words()
        if let directory = words.values["dir"] {
            guard words.others.isEmpty else { throw .usage("--dir cannot be used with URLs") }
            return try places(in: directory)
        }
        return try places(atURLsOf: words)
    }

    static func places(atURLsOf words: CommandWords) throws(CommandFailure) -> [Place] {
        let security = words.security
        let hasTLSFlag: Bool = tlsFlags.contains { words.values[$0.name] != nil || words.truth($0.name) != nil }
        guard !words.others.isEmpty || !hasTLSFlag else {
            throw .usage("TLS flags require a URL: without one, the systemd units' certificates are used")
        }
        var places: [Place] = []
        for name in words.others {
            do throws(AddressProblem) {
                places.append(Place(name: name, address: try EndpointAddress(parsing: name), security: security))
            } catch {
                throw .usage(error.reason)
            }
        }
        return places
    }

    private static func places(in directory: String) throws(CommandFailure) -> [Place] {
        var places: [Place] = []
        for role in ["member", "proxy"] where SmallFile.read("\(directory)/\(role).yaml") != nil {
            let arguments: [String] = ["--config-file", "\(directory)/\(role).yaml"]
            do throws(ConfigurationError) {
                let found: Place? =
                    role == "member"
                    ? try MemberConfiguration.read(arguments, environment: [:]).flatMap(place)
                    : try ProxyConfiguration.read(arguments, environment: [:]).map { proxy(in: $0.dataDirectory) }
                if let found { places.append(found) }
            } catch {
                guard let found = place(ofInvalid: role, in: directory) else { throw CommandFailure(error.message) }
                places.append(found)
            }
        }
        guard !places.isEmpty else { throw CommandFailure("\(directory) has no readable member.yaml or proxy.yaml") }
        return (places + backupService(configuredIn: directory + "/backup.yaml")).map {
            Place(
                name: $0.name, address: $0.address, security: $0.security, member: $0.member, spool: $0.spool,
                fileWarning: $0.fileWarning, directory: directory)
        }
    }

    /// The daemon may still run with an earlier version of its file, and the valid settings lead to it.
    private static func place(ofInvalid role: String, in directory: String?) -> Place? {
        guard let subject = DebugSubject.configured(role, in: directory), let note = subject.leftOut.first?.note else {
            return nil
        }
        var place: Place? = subject.place
        place?.fileWarning = "WARNING: invalid configuration: " + note
        return place
    }

    private static func proxy(in directory: String) -> Place {
        daemon("proxy", socket: ProxyConfiguration.statusSocket(in: directory))
    }

    /// Empty if the file is missing or unreadable. The service may still run with an earlier version of an invalid one.
    private static func backupService(configuredIn file: String) -> [Place] {
        let service: (flags: [String: String], spool: String, socket: String)? = try? BackupQueries.service(configuredIn: file)
        let fixed: String? = BackupQueries.fixedSocket(configuredIn: file)
        guard let socket = service?.socket ?? fixed, access(file, R_OK) == 0 else { return [] }
        // With --dir, a socket shows that the service should run, but the one in a shared directory may be another host's.
        let isShared: Bool = file != BackupFile.usualPath && service?.flags["shared"] == "true"
        var place: Place = daemon("backup", socket: isShared ? fixed ?? socket : socket)
        place.spool = LinuxDisk().parent(of: socket)
        return [place]
    }

    // MARK: what the units run with

    private static func configuredPlaces() -> [Place] {
        var places: [Place] = [
            HostMember.configuration(from: "/etc/default/quorate-member").flatMap(place) ?? place(ofInvalid: "member", in: nil),
            HostUnits.proxyDirectory().map(proxy) ?? place(ofInvalid: "proxy", in: nil),
        ].compactMap(\.self)
        places += backupService(configuredIn: BackupFile.usualPath)
        return places.isEmpty ? [defaultPlace] : places
    }

    /// For a host or container without units.
    static var defaultPlace: Place {
        let contained: Place? =
            switch DaemonProcess.find(1) {
            case .member(let member): place(of: member)
            case .proxy(let proxy): Self.proxy(in: proxy.dataDirectory)
            case nil: nil
            }
        if var contained {
            contained.unit = nil
            return contained
        }
        let address = EndpointAddress(scheme: .http, host: "127.0.0.1", port: 2379)
        return Place(name: "member \(address)", address: address, security: TLSClientSettings())
    }

    static func place(of configuration: MemberConfiguration) -> Place? {
        let urls = configuration.listenMetricsURLs + configuration.listenClientURLs
        guard let url = urls.first(where: { !$0.isSecure }) ?? urls.first else { return nil }
        var security = HostMember.security(configuration)
        // A CA's name constraints may keep the loopback address out of the certificate.
        if !configuration.pkiDirectory.isEmpty, url.host == "0.0.0.0" {
            security.serverName = configuration.advertiseClientURLs.first?.host ?? ""
        }
        return Place(
            name: "member \(url)", address: HostMember.address(of: url), security: security, unit: HostUnits.member,
            member: configuration)
    }

    static func daemon(_ name: String, socket: String) -> Place {
        Place(
            name: "\(name) unix:\(socket)", address: EndpointAddress(scheme: .unix, socketPath: socket),
            security: TLSClientSettings(), unit: "quorate-\(name).service")
    }
}
