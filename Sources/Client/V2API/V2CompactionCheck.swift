/// Decides whether to warn that nothing compacts the history. etcd's v2 store keeps none, so its clusters rarely have compaction.
public struct V2CompactionCheck: Sendable {
    public static let advice: String =
        "every v2 write adds history, which fills the database unless it is compacted: set auto-compaction-retention: 1h on every member"

    private var previous: Double?

    public init() {}

    /// nil if the history is being compacted.
    /// - Parameter metric: reads one of a member's metrics.
    public mutating func finding(_ metric: (String) -> Double?) -> String? {
        let isEnabled: Bool? = metric("quorate_server_auto_compaction_enabled").map { $0 > 0 }
        guard isEnabled != true else { return nil }
        guard let compacted = metric("etcd_debugging_mvcc_compact_revision") else {
            return "cannot determine whether the cluster compacts its history"
        }
        // etcd does not show its settings, and a client such as Kubernetes may compact.
        if let before = exchange(&previous, with: compacted) {
            return compacted == before ? "the cluster's history has not been compacted since the last check" : nil
        }
        if isEnabled == false { return "automatic compaction is off" }
        return compacted > 0 ? nil : "the cluster's history has never been compacted"
    }
}
