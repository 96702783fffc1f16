import Bytes
import CommandLine
import EtcdClient
import LocalHost
import MemberAccess
import MemberControl

/// The figures of a daemon as one line.
struct DaemonFigures {
    /// Empty for a member that serves a summary.
    let page: MetricsPage
    let summary: MemberSummary
    private let isMember: Bool
    /// A proxy's `/proxy/endpoints`, which has the reasons that its metrics lack.
    var proxyEndpoints: JSON?
    /// `/readyz` has failed.
    var hasFailedRead: Bool = false

    init(_ page: MetricsPage) {
        (self.page, summary, isMember) = (page, MemberSummary(page), page.value("etcd_server_has_leader") != nil)
    }

    init(_ summary: MemberSummary) { (page, self.summary, isMember) = (MetricsPage(""), summary, true) }

    var line: String {
        let hasFailedReload: Bool = summary.hasFailedReload || page.whole("quorate_proxy_reload_failed") == 1
        let reload: String = hasFailedReload ? ", WARNING: reload failed, keeping the old configuration; see the log" : ""
        let start: String = headline.map { $0 + ", " } ?? ""
        if let connections = page.value("quorate_proxy_client_connections") { return start + proxy(connections) + reload }
        if let age = page.value("quorate_backup_last_success_age_seconds") { return backup(age) }
        return start + member + reload
    }

    /// nil if the metrics are another program's.
    var role: String? {
        if page.value("quorate_proxy_client_connections") != nil { return "proxy" }
        return page.value("quorate_backup_last_success_age_seconds") != nil ? "backup" : isMember ? "member" : nil
    }

    /// Without the figures that the daemon does not report.
    var json: JSON {
        let expiry: JSON? = summary.certificates.values.filter(TimeText.range.contains).min().map { .string(TimeText.text($0)) }
        guard role == "member" else {
            func metric(_ name: String) -> JSON? { page.value(name).flatMap { $0.isFinite ? .count(Self.whole($0)) : nil } }
            let serving: [Bool] = page.values("quorate_proxy_endpoint_serving", label: "endpoint").map { $0.value != 0 }
            return .presentFields([
                "endpoints": role == "proxy" ? .count(serving.count) : nil,
                "endpoints_serving": role == "proxy" ? .count(serving.count { $0 }) : nil,
                "connections": metric("quorate_proxy_client_connections"),
                "standby": page.value("quorate_backup_stands_by").map { .bool($0 == 1) },
                "full_age_seconds": metric("quorate_backup_last_success_age_seconds"),
                "changes_age_seconds": metric("quorate_backup_last_change_age_seconds"),
                "revision": metric("quorate_backup_stored_revision"), "expires": expiry,
            ])
        }
        func own(_ number: Int64) -> JSON? { etcdVersion == nil ? .count(number) : nil }
        func ofVoters(_ number: Int64) -> JSON? { knowsVoters ? .count(number) : nil }
        return .presentFields([
            "has_leader": .bool(summary.hasLeader), "is_leader": .bool(summary.isLeader), "is_learner": .bool(isLearner),
            "term": own(summary.term), "revision": .count(summary.revision), "used_bytes": .count(summary.usedBytes),
            "quota_bytes": .count(summary.quota), "members": own(summary.members), "members_up": own(summary.membersUp),
            "voters": ofVoters(summary.voters), "healthy_voters": ofVoters(summary.healthyVoters),
            "failure_tolerance": ofVoters(summary.failureTolerance), "alarms": .array(alarms.map(JSON.string)),
            "service": verdict.map { .string($0.rawValue) }, "etcd_version": etcdVersion.map(JSON.string), "expires": expiry,
        ])
    }

    var isLearner: Bool { summary.isLearner }
    var etcdVersion: String? { summary.etcdVersion }
    var alarms: [String] { summary.alarms }

    /// nil for a proxy or backup service. The metrics of etcd and of earlier releases can show that writes fail, but not that they work.
    var verdict: Verdict? {
        guard isMember else { return nil }
        // The failed read is newer evidence than the member's own, which tolerates a few seconds.
        if hasFailedRead, let own = summary.verdict, own <= .full { return .staleReads }
        let derived: Verdict = Verdict(reachesQuorum: summary.hasLeader && !isLearner, alarms: alarms)
        return summary.verdict ?? (derived == .readWrite ? nil : derived)
    }

    /// nil unless the daemon names a problem of its own.
    var headline: String? {
        if let reason = proxyEndpoints?["write_problem"]?.string { return "WRITES FAIL (\(reason))" }
        return summary.headline ?? (summary.hasLostDirectory ? "DATA DIRECTORY GONE" : nil)
    }

    /// Earlier releases do not report their voters.
    private var knowsVoters: Bool { summary.hasLeader && !summary.lacksClusterHealth && summary.voters > 0 }

    var auditWarnings: [String] {
        let dropped: Int64 = summary.droppedAuditLines
        return dropped > 0 ? ["WARNING: the audit log has dropped \(dropped) lines since the start"] : []
    }

    private var member: String {
        var role: String = !summary.hasLeader ? "no leader" : summary.isLeader ? "leader" : isLearner ? "learner" : "follower"
        if summary.isStalled, summary.hasLeader { role = "was " + role }
        var parts: [String] = [role, etcdVersion.map { "etcd " + $0 } ?? "term \(summary.term)", "revision \(summary.revision)"]
        parts.append(
            "data \(mebibytes(summary.usedBytes)) MiB" + (summary.quota > 0 ? " of \(mebibytes(summary.quota)) MiB" : ""))
        if etcdVersion == nil {
            parts.append("\(summary.membersUp) of \(summary.members) members up")
            if alarms.isEmpty { parts.append("no alarms") }
        }
        if !alarms.isEmpty { parts.append("ALARM " + alarms.joined(separator: " ")) }
        parts += summary.forks.map { "FORKED: " + $0 }
        if knowsVoters, summary.members > 1 {
            let reasons: String = Self.parenthesized(summary.unhealthy.map { "\($0) \($1)" }.sorted())
            parts.append("\(summary.healthyVoters) of \(summary.voters) voters healthy\(reasons)")
            parts.append("\(summary.failureTolerance) more may fail" + (summary.isEstimate ? " (estimated)" : ""))
        }
        parts += proxies
        parts += summary.standbyLags.map { "standby \($0) \(AgeText.text(seconds: $1)) behind" }.sorted()
        parts += summary.pending.map { "\($0) pending: \(Obstacle(rawValue: $1)?.text ?? $1)" }.sorted()
        if !summary.criticalZones.isEmpty {
            parts.append("WARNING: losing zone \(summary.criticalZones.sorted().joined(separator: " or ")) would lose the quorum")
        }
        parts += (summary.warnings + [summary.historyWarning].compactMap(\.self)).map { "WARNING: " + $0 }
        return parts.joined(separator: ", ")
    }

    private var proxies: [String] {
        guard !summary.proxies.isEmpty else { return [] }
        let connected: Int64 = summary.proxies.filter { $0.key != "gone" }.values.reduce(0, &+)
        let others: [String] = summary.proxies.filter { $0.key != "healthy" }.sorted { $0.key < $1.key }.map { "\($1) \($0)" }
        return ["\(connected) \(connected == 1 ? "proxy" : "proxies")" + Self.parenthesized(others)]
    }

    private static func parenthesized(_ parts: [String]) -> String { parts.isEmpty ? "" : " (\(parts.joined(separator: ", ")))" }

    private func problem(of endpoint: String) -> String? {
        proxyEndpoints?["endpoints"]?.array?.first { $0["endpoint"]?.string == endpoint }?["problem"]?.string
    }

    private func proxy(_ connections: Double) -> String {
        let endpoints = page.values("quorate_proxy_endpoint_serving", label: "endpoint")
        let others = endpoints.filter { $0.value == 0 }.map(\.label).sorted()
        var parts = ["\(endpoints.count - others.count) of \(endpoints.count) endpoints serving"]
        let groups: [String] = Dictionary(grouping: others, by: problem).map { reason, endpoints in
            endpoints.joined(separator: " ") + (reason.map { " (\($0.prefix(200)))" } ?? "")
        }
        if !others.isEmpty { parts.append("not serving: " + groups.sorted().joined(separator: " ")) }
        parts.append("\(Self.whole(connections)) connections")
        parts.append("\(Self.whole(page.value("quorate_proxy_retries_total") ?? 0)) retries")
        if page.value("quorate_proxy_renewal_failed") == 1 { parts.append("WARNING: cannot renew the certificate; see the log") }
        if let problem = proxyEndpoints?["client_problem"]?.string { parts.append("WARNING: " + problem) }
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

    private func mebibytes(_ bytes: Int64) -> String {
        let tenths = Self.whole(Double(bytes) * 10 / 1_048_576)
        return "\(tenths / 10).\(tenths % 10)"
    }
}
