import Bytes

extension ActivitySurvey {
    /// The most urgent first.
    private static let listedStates: [String] = ["unhealthy", "gone", "old"]

    /// Each proxy reports to all members, so each count is the highest of any member.
    private var proxyTotals: [(state: String, count: Int)] {
        let parts: [JSON] = reports.compactMap { $0["proxy_counts"] }
        func highest(_ states: [String]) -> Int { Int(parts.map { states.map($0.amount).reduce(0, +) }.max() ?? 0) }
        let rows: [JSON] = proxies(limit: .max)
        let isComplete: Bool = reports.allSatisfy { report in
            Double(report["proxies"]?.array?.count ?? 0)
                >= Self.listedStates.map { report["proxy_counts"]?.amount($0) ?? 0 }.reduce(0, +)
        }
        // Complete lists are exact even where the members disagree.
        let listed: [(String, Int)] = Self.listedStates.map { state in
            (state, isComplete ? rows.count { $0["state"]?.string == state } : highest([state]))
        }
        return [("connected", highest(["healthy", "unhealthy", "old", "unlisted"]))] + listed + [
            ("unlisted", highest(["unlisted"]))
        ]
    }

    public var proxyCounts: JSON { .object(proxyTotals.map { JSON.Field($0.state, .count($0.count)) }) }

    /// As in "50 connected, 1 gone". Empty without proxies.
    public var proxySummary: String {
        proxyTotals.filter { $0.count > 0 }.map { "\($0.count) \($0.state)" }.joined(separator: ", ")
    }

    /// The proxies that need attention, each in its most urgent state, with the members that report that state.
    public func proxies(limit: Int) -> [JSON] {
        func rank(_ row: JSON) -> Int { Self.listedStates.firstIndex { $0 == row["state"]?.string } ?? Self.listedStates.count }
        let groups: [[String]: [JSON]] = Dictionary(grouping: rows("proxies")) { row in
            ["name", "host", "listen_url"].map { ReportColumn.text(row[$0]) }
        }
        let merged: [JSON] = groups.sorted { $0.key.lexicographicallyPrecedes($1.key) }.compactMap { _, parts in
            guard let worst = parts.min(by: { rank($0) < rank($1) }), let fields = worst.object else { return nil }
            let members: [String] = parts.filter { rank($0) == rank(worst) }.compactMap { $0["member"]?.string }.sorted()
            return .object(fields.filter { $0.name != "member" } + [JSON.Field("members", .array(members.map(JSON.string)))])
        }
        return Array(merged.sorted { rank($0) < rank($1) }.prefix(limit))
    }
}
