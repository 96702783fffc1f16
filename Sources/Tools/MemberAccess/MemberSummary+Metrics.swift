import EtcdClient
import LocalHost
import MemberControl

extension MemberSummary {
    /// For etcd and earlier releases, which serve only metrics. Of a proxy's page, it takes the certificates.
    public init(_ page: MetricsPage) {
        self.init()
        func raised(_ name: String, _ label: String) -> [String] {
            page.values(name, label: label).filter { $0.value > 0 }.map(\.label)
        }
        func table(_ name: String, _ label: String) -> [String: Int64] {
            ["server", "proxy"].flatMap { page.values("quorate_\($0)_\(name)", label: label) }.reduce(into: [:]) {
                $0[$1.label] = Int64(exactly: $1.value)
            }
        }
        func own(_ name: String) -> Int64 { page.whole("quorate_server_" + name) }
        let isQuorate: Bool = page.quorateVersion != nil
        etcdVersion = isQuorate ? nil : page.values("etcd_server_version", label: "server_version").first?.label
        verdict = raised("quorate_server_verdict", "verdict").first.flatMap(Verdict.init)
        (hasLeader, isLeader) = (page.whole("etcd_server_has_leader") == 1, page.whole("etcd_server_is_leader") == 1)
        isLearner = page.whole("etcd_server_is_learner") == 1
        (hasLostDirectory, hasFailedReload) = (own("data_directory_gone") == 1, own("reload_failed") == 1)
        (term, revision) = (own("term"), page.whole("etcd_debugging_mvcc_current_revision"))
        (fileBytes, quota) = (page.whole("etcd_mvcc_db_total_size_in_bytes"), page.whole("etcd_server_quota_backend_bytes"))
        // Quorate reuses free pages, and etcd counts the whole file.
        usedBytes = isQuorate ? page.whole("etcd_mvcc_db_total_size_in_use_in_bytes") : fileBytes
        (secondsToQuota, droppedAuditLines) = (own("history_fills_quota_seconds"), own("audit_dropped_lines_total"))
        (members, membersUp, voters) = (own("members"), own("members_up"), own("voters"))
        (healthyVoters, failureTolerance) = (own("voters_healthy"), own("failure_tolerance"))
        alarms = Set(raised("etcd_debugging_server_alarms", "alarm_type")).sorted()
        forks = own("forked_peers") > 0 ? ["a peer has this cluster's ID and a different history"] : []
        criticalZones = raised("quorate_server_zone_critical", "zone").sorted()
        let health: String = "quorate_server_member_unhealthy"
        for (member, reason) in zip(raised(health, "member"), raised(health, "reason")) { unhealthy[member] = reason }
        for operation in ["promotion", "restart"] {
            pending[operation] = raised("quorate_server_\(operation)_pending", "reason").first
        }
        proxies = table("proxies", "state").filter { $0.value > 0 }
        standbyLags = table("standby_lag_seconds", "member").filter { $0.value >= 0 }
        certificates = table("certificate_expiry_timestamp_seconds", "use")
        expiringClients = table("expiring_client_certificate_timestamp_seconds", "name")
        let needed: [String: Int64] = table("disk_reserved_bytes", "volume")
        volumes = table("disk_free_bytes", "volume").sorted { $0.key < $1.key }.map {
            Volume(name: $0, free: $1, needed: needed[$0] ?? 0)
        }
    }
}
