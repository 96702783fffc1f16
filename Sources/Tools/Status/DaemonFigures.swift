import LocalHost
import MemberControl

/// The figures of a daemon's page as one line.
struct DaemonFigures {
    let page: MetricsPage

    init(_ page: MetricsPage) { self.page = page }

    var line: String {
        if let connections = page.value("quorate_proxy_client_connections") { return proxy(connections) + reload("proxy") }
        if let age = page.value("quorate_backup_last_success_age_seconds") { return backup(age) }
        return member + reload("server")
    }

    private func reload(_ daemon: String) -> String {
        page.value("quorate_\(daemon)_reload_failed") == 1
            ? ", WARNING: reload failed, keeping the old configuration; see the log" : ""
    }

    var isLearner: Bool { page.value("etcd_server_is_learner") == 1 }

    /// Nil unless the member is etcd, whose metrics lack the term, the number of members and, in some releases, the alarms.
    var etcdVersion: String? {
        page.quorateVersion == nil ? page.values("etcd_server_version", label: "server_version").first?.label : nil
    }

    var alarms: [String] { page.alarms }

    /// nil for a proxy or backup service. The metrics of etcd and of earlier releases can show that writes fail, but not that they work.
    var verdict: Verdict? {
        guard let hasLeader = page.value("etcd_server_has_leader") else { return nil }
        let derived: Verdict = Verdict(reachesQuorum: hasLeader == 1 && !isLearner, alarms: alarms)
        return page.verdict ?? (derived == .readWrite ? nil : derived)
    }

    var auditWarnings: [String] {
        let dropped: Int64 = Self.whole(page.value("quorate_server_audit_dropped_lines_total") ?? 0)
        return dropped > 0 ? ["WARNING: the audit log has dropped \(dropped) lines since the start"] : []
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
        parts += proxies + standbys + operations
        if let warning = usage.historyWarning { parts.append("WARNING: " + warning) }
        return parts.joined(separator: ", ")
    }

    private var proxies: [String] {
        let states: [(label: String, value: Double)] = page.values("quorate_server_proxies", label: "state").filter {
            $0.value > 0
        }
        guard !states.isEmpty else { return [] }
        let connected: Int64 = Self.whole(states.filter { $0.label != "gone" }.map(\.value).reduce(0, +))
        let others: [String] = states.filter { $0.label != "healthy" }.map { "\(Self.whole($0.value)) \($0.label)" }
        return [
            "\(connected) \(connected == 1 ? "proxy" : "proxies")"
                + (others.isEmpty ? "" : " (\(others.joined(separator: ", ")))")
        ]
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
        if page.value("quorate_proxy_renewal_failed") == 1 { parts.append("WARNING: cannot renew the certificate; see the log") }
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

    private static func span(_ seconds: Double) -> String { AgeText.text(seconds: whole(seconds)) }

    /// Pages are text of another process: a value may be anything that is a number, and none.
    private static func whole(_ value: Double) -> Int64 { Int64(exactly: value.rounded(.towardZero)) ?? 0 }

    private func mebibytes(_ bytes: Double) -> String {
        let tenths = Self.whole(bytes * 10 / 1_048_576)
        return "\(tenths / 10).\(tenths % 10)"
    }
}
