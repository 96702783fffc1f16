import Bytes
import EtcdClient
import MemberAccess
import MemberControl
import Testing

@testable import LocalHost
@testable import Status

@Test func figuresComeFromThePage() {
    let member = """
        # TYPE etcd_server_is_leader gauge
        etcd_server_is_leader 1
        etcd_server_has_leader 1
        quorate_server_term 3
        etcd_debugging_mvcc_current_revision 7
        etcd_mvcc_db_total_size_in_bytes 2.62144e+06
        etcd_server_quota_backend_bytes 2147483648
        quorate_server_members 3
        quorate_server_members_up 2
        etcd_debugging_server_alarms{server_id="1",alarm_type="NOSPACE"} 1
        """
    #expect(
        DaemonFigures(MetricsPage(member)).line
            == "leader, term 3, revision 7, data 2.5 MiB of 2048.0 MiB, 2 of 3 members up, ALARM NOSPACE")
    #expect(DaemonFigures(MetricsPage(member)).alarms == ["NOSPACE"])
    let proxy = """
        quorate_proxy_client_connections 4
        quorate_proxy_retries_total 2
        quorate_proxy_endpoint_serving{endpoint="http://a:2379"} 1
        quorate_proxy_endpoint_serving{endpoint="http://b:2379"} 0
        """
    #expect(
        DaemonFigures(MetricsPage(proxy)).line == "1 of 2 endpoints serving, not serving: http://b:2379, 4 connections, 2 retries"
    )
}

@Test func aSummaryCarriesEverythingThatMetricsDo() throws {
    let gauges = [
        "data_directory_gone", "reload_failed", "term", "history_fills_quota_seconds", "audit_dropped_lines_total", "members",
        "members_up", "voters", "voters_healthy", "failure_tolerance", #"zone_critical{zone="a"}"#, #"proxies{state="old"}"#,
        #"member_unhealthy{member="b",reason="silent"}"#, #"restart_pending{reason="x"}"#, #"standby_lag_seconds{member="c"}"#,
        #"certificate_expiry_timestamp_seconds{use="peer"}"#, #"expiring_client_certificate_timestamp_seconds{name="d"}"#,
        #"disk_free_bytes{volume="wal"}"#, #"verdict{verdict="full"}"#, "forked_peers",
    ]
    let etcd = [
        "server_has_leader", "server_is_leader", "server_is_learner", "server_quota_backend_bytes", "mvcc_db_total_size_in_bytes",
        "debugging_mvcc_current_revision", #"debugging_server_alarms{alarm_type="NOSPACE"}"#,
    ]
    var summary = MemberSummary(MetricsPage((gauges.map { "quorate_server_\($0) 1\n" } + etcd.map { "etcd_\($0) 1\n" }).joined()))
    // No metric has these.
    summary.headline = "WRITES TIME OUT"
    summary.isStalled = true
    summary.isEstimate = true
    summary.lacksClusterHealth = true
    summary.warnings = ["warning"]
    let unset = zip(Mirror(reflecting: summary).children, Mirror(reflecting: MemberSummary()).children).filter {
        "\($0.value)" == "\($1.value)"
    }
    #expect(unset.map(\.0.label) == ["etcdVersion"])
    #expect(try MemberSummary(JSON(parsing: summary.json.bytes())) == summary)
}

@Test func onlyEtcdCountsFreePagesAgainstTheQuota() {
    let etcd: String = "etcd_mvcc_db_total_size_in_bytes 9437184\netcd_mvcc_db_total_size_in_use_in_bytes 1048576\n"
    #expect(DaemonFigures(MetricsPage(etcd)).line.contains("data 9.0 MiB"))
    #expect(DaemonFigures(MetricsPage(etcd + "quorate_build_info{version=\"1\"} 1")).line.contains("data 1.0 MiB"))
}

@Test(
    arguments: [
        ("0", nil, ""), ("NaN", nil, ""), ("1e300", nil, ""), ("1", "2 min", "10s"), ("2280", "38 min", "5m"),
        ("7200", "2 h", "15m"), ("864000", "10 days", "1h"),
    ] as [(String, String?, String)])
func theHistoryWarningHasTheTimeLeftAndARetentionThatFits(seconds: String, time: String?, retention: String) {
    let line: String = DaemonFigures(MetricsPage("quorate_server_history_fills_quota_seconds " + seconds)).line
    let advice: String = "compact now, and set auto-compaction-retention: \(retention) (periodic mode) on every member"
    #expect(line.hasSuffix(time.map { "within \($0); \(advice)" } ?? "no alarms"))
}

@Test func pagesOfAnyContentGiveFigures() {
    for value in ["NaN", "+Inf", "-Inf", "1e300", "-1e300", "9223372036854775808", "x", ""] {
        let names = [
            "quorate_server_term", "etcd_mvcc_db_total_size_in_bytes", "etcd_server_quota_backend_bytes",
            "quorate_proxy_retries_total",
        ]
        let page = names.map { "\($0) \(value)\r\n" }.joined()
        #expect(DaemonFigures(MetricsPage(page)).line.hasPrefix("no leader"), "\(value)")
        #expect(DaemonFigures(MetricsPage(page + "quorate_proxy_client_connections \(value)")).line != "", "\(value)")
    }
    #expect(
        DaemonFigures(MetricsPage("quorate_proxy_endpoint_serving{endpoint=\"\nquorate_proxy_client_connections 1e99\n{ 1\n} 2"))
            .line != "")
}
