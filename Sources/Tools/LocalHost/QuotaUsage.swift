/// How full a member's database is, according to its metrics.
public struct QuotaUsage: Sendable {
    /// What counts against the quota: the pages in use for Quorate, which reuses free ones, and the whole file for etcd.
    public let bytes: Double?
    /// Set while history grows faster than it is compacted.
    public let historyWarning: String?

    public init(_ page: MetricsPage) {
        let inUse: Double? = page.quorateVersion == nil ? nil : page.value("etcd_mvcc_db_total_size_in_use_in_bytes")
        bytes = inUse ?? page.value("etcd_mvcc_db_total_size_in_bytes")
        historyWarning = page.value("quorate_server_history_fills_quota_seconds").flatMap(Self.warning)
    }

    private static func warning(seconds: Double) -> String? {
        guard let whole = Int64(exactly: seconds.rounded()), whole > 0 else { return nil }
        let time: String =
            switch whole {
            case ..<120: "2 min"
            case ..<7_200: "\(whole / 60) min"
            case ..<172_800: "\(whole / 3_600) h"
            default: "\(whole / 86_400) days"
            }
        // Periodic compaction keeps up to twice the retention. The other half is a margin.
        let retention: String =
            switch whole / 4 {
            case ..<60: "10s"
            case ..<300: "1m"
            case ..<900: "5m"
            case ..<3_600: "15m"
            default: "1h"
            }
        return "history may fill the quota within \(time); compact now, "
            + "and set auto-compaction-retention: \(retention) (periodic mode) on every member"
    }
}
