import Bytes
import CommandLine
import Configuration
import Telemetry

/// A column of a table whose rows are JSON objects from a daemon.
public struct ReportColumn: Sendable {
    let title: String
    let cell: @Sendable (JSON) -> String

    public init(_ title: String, cell: @escaping @Sendable (JSON) -> String) { (self.title, self.cell) = (title, cell) }

    public init(_ title: String, _ field: String) { self.init(title) { Self.text($0[field]) } }

    public static func text(_ value: JSON?) -> String {
        switch value {
        case .string(let text)?: text.isEmpty ? "-" : text
        case nil, .null?: "-"
        case let value?: value.text()
        }
    }

    /// One line for each row, with every cell escaped for a terminal.
    public static func table(_ columns: [ReportColumn], _ rows: [JSON]) -> String {
        let cells: [[String]] = rows.map { row in columns.map { $0.cell(row).onOneLine } }
        return TextTable(headers: columns.map(\.title), rows: cells, style: .plain).text
    }
}

/// The columns of `clients`, `top` and `slow`.
extension ReportColumn {
    public static let member: ReportColumn = ReportColumn("MEMBER", "member")

    public static let traffic: [ReportColumn] = [
        ReportColumn("CLIENT") { row in
            let closed: Int = Int(row.amount("closed_connections"))
            return text(row["address"]) + (closed > 0 ? " (\(closed) closed)" : "")
        },
        identity, rate("REQUESTS/S", "requests_per_second"), size("IN/S", "received_bytes_per_second"),
        size("OUT/S", "sent_bytes_per_second"),
    ]

    public static let throttled: ReportColumn = ReportColumn("THROTTLED", "throttled")
    public static let busiestPrefix: ReportColumn = ReportColumn("BUSIEST PREFIX") { prefix($0["prefix"], otherwise: "-") }

    public static let leases: ReportColumn = ReportColumn("LEASES") { row in
        let ids: [JSON] = row["leases"]?.array ?? []
        return ids.count > 1 ? "\(ids.count)" + (row["more_leases"]?.bool == true ? "+" : "") + " leases" : text(ids.first)
    }

    public static let watchers: ReportColumn = ReportColumn("WATCHERS") { row in
        let ranges: [String] = (row["watched"]?.array ?? []).map(text)
        guard !ranges.isEmpty else { return "-" }
        return "\(Int(row.amount("watchers"))): " + ranges.prefix(3).joined(separator: " ") + (ranges.count > 3 ? " ..." : "")
    }

    public static let prefixes: [ReportColumn] = [
        ReportColumn("PREFIX") { prefix($0["prefix"], otherwise: "(other prefixes)") }, rate("READS/S", "reads_per_second"),
        size("READ/S", "read_bytes_per_second"), rate("READ MS/S", "read_milliseconds_per_second"),
        rate("WRITES/S", "writes_per_second"), size("WRITTEN/S", "written_bytes_per_second"),
        ReportColumn("BUSIEST CLIENT", "client"),
    ]

    public static let users: [ReportColumn] = [
        ReportColumn("USER", "user"), rate("REQUESTS/S", "requests_per_second"), rate("REFUSED/S", "refused_per_second"),
        size("IN/S", "received_bytes_per_second"), size("OUT/S", "sent_bytes_per_second"), rate("WRITES/S", "writes_per_second"),
        size("WRITTEN/S", "written_bytes_per_second"), rate("LEASES/S", "leases_per_second"),
        ReportColumn("WATCHERS") { "\(Int($0.amount("watchers")))" },
    ]

    public static let limits: [ReportColumn] = [
        ReportColumn("USER OR PREFIX", "subject"), ReportColumn("LIMIT", "kind"),
        ReportColumn("USED") { $0["used"]?.number == nil ? "?" : amount($0, "used") }, ReportColumn("OF") { amount($0, "limit") },
        ReportColumn("SHARE") { "\(Int($0.amount("used") * 100 / max(1, $0.amount("limit"))))%" },
        ReportColumn("ENFORCED BY") { ($0["members"]?.array ?? []).map(text).joined(separator: ",") },
    ]

    public static let proxies: [ReportColumn] = [
        ReportColumn("PROXY", "name"), ReportColumn("HOST", "host"), ReportColumn("VERSION", "version"),
        ReportColumn("ZONE", "zone"),
        ReportColumn("STATE", "state"), ReportColumn("FOR") { GoText.duration(.seconds(Int(min($0.amount("seconds"), 1e9)))) },
        ReportColumn("SEEN BY") { ($0["members"]?.array ?? []).map(text).joined(separator: ",") },
        ReportColumn("PROBLEM", "problem"),
    ]

    /// For a row of limits.
    public static func isOfPrefix(_ row: JSON) -> Bool {
        TenantLimits.Kind.ofPrefixes.contains { $0.rawValue == row["kind"]?.string }
    }

    private static func amount(_ row: JSON, _ field: String) -> String {
        let value: Double = row.amount(field)
        return switch row["kind"]?.string.flatMap(TenantLimits.Kind.init) {
        case .bytes, .writtenBytes: ByteSize.decimal(Int64(value))
        case .leaseTTL: "\(Int(value))s"
        default: value == value.rounded() ? "\(Int(value))" : number(value)
        }
    }

    public static let slowRequests: [ReportColumn] = [
        ReportColumn("TIME") { String(text($0["time"]).prefix(19)) + "Z" }, member, ReportColumn("CLIENT", "address"), identity,
        ReportColumn("METHOD", "method"), ReportColumn("RESULT", "result"),
        ReportColumn("TOOK") { milliseconds($0.amount("seconds")) },
        ReportColumn("STAGES") { row in
            let stages: JSON = row["stages"] ?? .null
            let names: [String] = (stages.object ?? []).map(\.name).sorted { stages.amount($0) > stages.amount($1) }
            return names.filter { stages.amount($0) >= row.amount("seconds") / 50 }
                .map { "\($0) \(milliseconds(stages.amount($0)))" }.joined(separator: ", ")
        },
        size("IN", "request_bytes"), size("OUT", "response_bytes"), ReportColumn("REQUEST", "request"),
    ]

    /// The user, or else the certificate's name.
    private static let identity: ReportColumn = ReportColumn("USER") {
        text($0["user"]?.string == "" ? $0["certificate"] : $0["user"])
    }

    private static func prefix(_ value: JSON?, otherwise: String) -> String { value?.string.map { $0 + "*" } ?? otherwise }

    private static func milliseconds(_ seconds: Double) -> String { number(min(seconds, 1e9) * 1_000) + "ms" }

    private static func number(_ value: Double) -> String {
        value >= 10 || value == 0 ? "\(Int(value.rounded()))" : GoText.decimal(value, 1)
    }

    private static func rate(_ title: String, _ field: String) -> ReportColumn {
        ReportColumn(title) { number($0.amount(field)) }
    }

    private static func size(_ title: String, _ field: String) -> ReportColumn {
        ReportColumn(title) { ByteSize.decimal(Int64($0.amount(field))) }
    }
}
