import Addresses
import Backup
import ClusterAccess
import CommandLine
import Configuration
import Daemon
import Enrolment
import LinuxHost
import LocalHost
import MemberControl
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
    }

    static let tlsFlags: [Flag] = [.caFile, .certificate, .privateKey, .skipVerification]

    public static let command: Command = Command(
        "status [URL...]", "Show the status of this host's member, proxy and backup service, one line each.",
        tlsFlags + [Flag("dir", "DIRECTORY", "Show the member and proxy that init or join set up in this directory.")],
        notes:
            "URLs are http://HOST:PORT, https://HOST:PORT or unix:PATH. By default, the URLs and certificates come from the "
            + "configuration of the systemd units, or of the member or proxy that is process 1 of this container. "
            + "Each line begins with healthy, learner (and healthy), "
            + "UNHEALTHY, disabled (the unit is not enabled), no answer, or ? (no metrics). "
            + "Exit status: 0 if all that respond are healthy, 1 if one is unhealthy, 2 if none responds.", run: run)

    private static func run(_ call: CommandCall) -> Int32 {
        ProcessSignals.unblock()
        let places: [Place]
        do { places = try named(call) } catch { return call.failUsage(error) }
        return check(places.isEmpty ? configuredPlaces() : places) { print($0) }
    }

    /// Returns the exit code.
    static func check(_ places: [Place], print: (_ line: String) -> Void) -> Int32 {
        let pages = LocalPages()
        var answers = 0
        var isAllHealthy = true
        for place in places {
            // The old address may belong to another host by now, so it is not queried.
            if let lost = place.member.flatMap(LostAddress.init) {
                (answers, isAllHealthy) = (answers + 1, false)
                print("UNHEALTHY \(place.name)  \(lost.advice)")
                continue
            }
            switch pages.get(place.address, "/metrics", place.security) {
            case .success(let page) where page.status == 200:
                answers += 1
                let figures = DaemonFigures(MetricsPage(page.text))
                let (isReady, reason): (Bool, String) = readiness(of: place, figures, pages)
                // A member whose quota is full is ready for reads, and still nobody would call it healthy.
                let certificates = ExpirySummary(figures.page)
                let isHealthy = isReady && figures.alarms.isEmpty && !certificates.hasExpired
                isAllHealthy = isAllHealthy && isHealthy
                let verdict = !isHealthy ? "UNHEALTHY" : figures.isLearner ? "learner  " : "healthy  "
                let settings: String = place.member.map(SettingsComparison.warning) ?? ""
                let line: String = certificates.added(to: figures.line + reason) + settings + rotation(of: place)
                print("\(verdict) \(place.name)  \(line.onOneLine)\(pendingRestart(of: place))")
            case .success(let page) where page.status == 503 && page.text.hasPrefix("the member is suspended"):
                (answers, isAllHealthy) = (answers + 1, false)
                print("UNHEALTHY \(place.name)  \(String(page.text.dropLast()).onOneLine)")
            case .success(let page):
                let guess = page.status == 400 && !place.address.isSecure ? LocalPages.guessOfTLS : ""
                print("?         \(place.name)  no metrics: HTTP status \(page.status)\(guess)")
            case .failure(let problem) where problem.isExpiredCertificate(usesDaemonCertificate: place.unit != nil):
                (answers, isAllHealthy) = (answers + 1, false)
                print("UNHEALTHY \(place.name)  \(problem.reason.onOneLine)")
            case .failure(let problem):
                if let unit = place.unit, HostUnits.isDisabled(unit) {
                    print("disabled  \(place.name)  \(unit) is not enabled")
                } else {
                    print("no answer \(place.name)  \(problem.reason.onOneLine)")
                }
            }
        }
        return answers == 0 ? 2 : isAllHealthy ? 0 : 1
    }

    /// The reason continues the status line. It is empty for Quorate, whose metrics explain a failure.
    private static func readiness(of place: Place, _ figures: DaemonFigures, _ pages: LocalPages) -> (Bool, reason: String) {
        if figures.etcdVersion != nil {
            return pages.healthFailure(place.address, place.security).map { (false, ", /health fails: " + $0) } ?? (true, "")
        }
        // A learner is never ready for clients, and that is no fault.
        let path: String = figures.isLearner ? "/readyz?exclude=non_learner" : "/readyz"
        return ((try? pages.get(place.address, path, place.security).get())?.status == 200, "")
    }

    private static func rotation(of place: Place) -> String {
        guard let path = place.member?.pkiDirectory, !path.isEmpty else { return "" }
        return (try? PKIDirectory(path).rotation())?.stage.advice.map { ", WARNING: " + $0 } ?? ""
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
        do throws(ConfigurationError) {
            let (memberFile, proxyFile) = (directory + "/member.yaml", directory + "/proxy.yaml")
            if SmallFile.read(memberFile) != nil,
                let member = try MemberConfiguration.read(["--config-file", memberFile], environment: [:])
            {
                places += place(of: member).map { [$0] } ?? []
            }
            if SmallFile.read(proxyFile) != nil,
                let proxy = try ProxyConfiguration.read(["--config-file", proxyFile], environment: [:])
            {
                places.append(daemon("proxy", socket: ProxyConfiguration.statusSocket(in: proxy.dataDirectory)))
            }
        } catch { throw CommandFailure(error.message) }
        guard !places.isEmpty else { throw CommandFailure("\(directory) has no readable member.yaml or proxy.yaml") }
        return places.map { Place(name: $0.name, address: $0.address, security: $0.security, member: $0.member) }
    }

    // MARK: what the units run with

    private static func configuredPlaces() -> [Place] {
        var places: [Place] = []
        if let member = HostMember.configuration(from: "/etc/default/quorate-member").flatMap(place) { places.append(member) }
        if let directory = HostUnits.proxyDirectory() {
            places.append(daemon("proxy", socket: ProxyConfiguration.statusSocket(in: directory)))
        }
        if let socket = BackupQueries.statusSocket() { places.append(daemon("backup", socket: socket)) }
        return places.isEmpty ? [defaultPlace] : places
    }

    /// For a host or container without units.
    static var defaultPlace: Place {
        let contained: Place? =
            switch ContainerDaemon.find() {
            case .member(let member): place(of: member)
            case .proxy(let proxy): daemon("proxy", socket: ProxyConfiguration.statusSocket(in: proxy.dataDirectory))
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

/// The figures of a daemon's page as one line.
struct DaemonFigures {
    let page: MetricsPage

    init(_ page: MetricsPage) { self.page = page }

    var line: String {
        if let connections = page.value("quorate_proxy_client_connections") { return proxy(connections) }
        if let age = page.value("quorate_backup_last_success_age_seconds") { return backup(age) }
        return member
    }

    var isLearner: Bool { page.value("etcd_server_is_learner") == 1 }

    /// Nil unless the member is etcd, whose metrics lack the term, the number of members and, in some releases, the alarms.
    var etcdVersion: String? {
        page.quorateVersion == nil ? page.values("etcd_server_version", label: "server_version").first?.label : nil
    }

    /// Of a member's cluster.
    var alarms: [String] {
        Set(page.values("etcd_debugging_server_alarms", label: "alarm_type").filter { $0.value > 0 }.map(\.label)).sorted()
    }

    private var member: String {
        func whole(_ name: String) -> Int64 { Self.whole(page.value(name) ?? 0) }
        var role = "follower"
        if whole("etcd_server_is_leader") == 1 {
            role = "leader"
        } else if isLearner {
            role = "learner"
        }
        if whole("etcd_server_has_leader") == 0 { role = "no leader" }
        if whole("quorate_server_data_directory_gone") == 1 { role = "DATA DIRECTORY GONE, \(role)" }
        var parts: [String] = [role, etcdVersion.map { "etcd " + $0 } ?? "term \(whole("quorate_server_term"))"]
        parts.append("revision \(whole("etcd_debugging_mvcc_current_revision"))")
        let usage: QuotaUsage = QuotaUsage(page)
        var data = "data \(mebibytes(usage.bytes ?? 0)) MiB"
        if let quota = page.value("etcd_server_quota_backend_bytes"), Self.whole(quota) > 0 {
            data += " of \(mebibytes(quota)) MiB"
        }
        parts.append(data)
        if etcdVersion == nil {
            parts.append("\(whole("quorate_server_members_up")) of \(whole("quorate_server_members")) members up")
            if alarms.isEmpty { parts.append("no alarms") }
        }
        if !alarms.isEmpty { parts.append("ALARM " + alarms.joined(separator: " ")) }
        // Earlier releases lack these metrics.
        if whole("etcd_server_has_leader") == 1, whole("quorate_server_members") > 1, whole("quorate_server_voters") > 0 {
            parts.append(
                "\(whole("quorate_server_voters_healthy")) of \(whole("quorate_server_voters")) voters healthy\(unhealthy)")
            parts.append("\(whole("quorate_server_failure_tolerance")) more may fail")
        }
        parts += standbys + operations
        if let warning = usage.historyWarning { parts.append("WARNING: " + warning) }
        return parts.joined(separator: ", ")
    }

    private var standbys: [String] {
        let lags: [(label: String, value: Double)] = page.values("quorate_server_standby_lag_seconds", label: "member").map {
            ($0.label, $0.value)
        }
        return lags.filter { $0.value >= 0 }.map { "standby \($0.label) \(Self.span($0.value)) behind" }.sorted()
    }

    /// Pending operations with their reasons, and zones that the quorum depends on.
    private var operations: [String] {
        func raised(_ name: String, _ label: String) -> [String] {
            page.values("quorate_server_" + name, label: label).filter { $0.value > 0 }.map(\.label)
        }
        let pending = ["promotion", "restart"].flatMap { operation in
            raised(operation + "_pending", "reason").map { "\(operation) pending: \(Obstacle(rawValue: $0)?.text ?? $0)" }
        }
        let zones = raised("zone_critical", "zone").sorted().joined(separator: " or ")
        return pending + (zones.isEmpty ? [] : ["WARNING: losing zone \(zones) would lose the quorum"])
    }

    /// The unhealthy members and why, in parentheses; empty if there is none.
    private var unhealthy: String {
        let name = "quorate_server_member_unhealthy"
        let reasons = zip(page.values(name, label: "member"), page.values(name, label: "reason"))
            .filter { $0.0.value > 0 }.map { "\($0.label) \($1.label)" }
        return reasons.isEmpty ? "" : " (\(reasons.sorted().joined(separator: ", ")))"
    }

    private func proxy(_ connections: Double) -> String {
        let endpoints = page.values("quorate_proxy_endpoint_serving", label: "endpoint")
        let others = endpoints.filter { $0.value == 0 }.map(\.label).sorted()
        var parts = ["\(endpoints.count - others.count) of \(endpoints.count) endpoints serving"]
        if !others.isEmpty { parts.append("not serving: \(others.joined(separator: " "))") }
        parts.append("\(Self.whole(connections)) connections")
        parts.append("\(Self.whole(page.value("quorate_proxy_retries_total") ?? 0)) retries")
        return parts.joined(separator: ", ")
    }

    private func backup(_ age: Double) -> String {
        if page.value("quorate_backup_stands_by") == 1 { return "standby: another host takes the backups" }
        guard age.isFinite else { return "no backup yet" }
        let line = "newest full backup \(Self.span(age)) old"
        guard let changes = page.value("quorate_backup_last_change_age_seconds"), changes.isFinite else { return line }
        return line + ", changes up to revision \(Self.whole(page.value("quorate_backup_stored_revision") ?? 0)) stored "
            + "\(Self.span(changes)) ago"
    }

    private static func span(_ seconds: Double) -> String {
        let seconds = whole(seconds)
        return seconds < 120 ? "\(seconds) s" : seconds < 7_200 ? "\(seconds / 60) min" : "\(seconds / 3_600) h"
    }

    /// Pages are text of another process: a value may be anything that is a number, and none.
    private static func whole(_ value: Double) -> Int64 { Int64(exactly: value.rounded(.towardZero)) ?? 0 }

    private func mebibytes(_ bytes: Double) -> String {
        let tenths = Self.whole(bytes * 10 / 1_048_576)
        return "\(tenths / 10).\(tenths % 10)"
    }
}
