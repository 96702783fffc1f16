import MemberControl

extension MemberSummary {
    /// Set while history grows faster than it is compacted.
    public var historyWarning: String? {
        guard secondsToQuota > 0 else { return nil }
        let time: String =
            switch secondsToQuota {
            case ..<120: "2 min"
            case ..<7_200: "\(secondsToQuota / 60) min"
            case ..<172_800: "\(secondsToQuota / 3_600) h"
            default: "\(secondsToQuota / 86_400) days"
            }
        // Periodic compaction keeps up to twice the retention. The other half is a margin.
        let retention: String =
            switch secondsToQuota / 4 {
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
