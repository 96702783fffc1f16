import Bytes

/// The `limits` section of a member's configuration.
public struct TenantLimits: Equatable, Sendable {
    public enum Kind: String, CaseIterable, Sendable {
        case requests = "requests-per-second"
        case writtenBytes = "written-bytes-per-second"
        case watchers
        case leases = "leases-per-second"
        case leaseTTL = "lease-ttl"
        case bytes
        case keys

        public static let ofUsers: [Kind] = [.requests, .writtenBytes, .watchers, .leases, .leaseTTL]
        public static let ofPrefixes: [Kind] = [.bytes, .keys]

        /// The largest first.
        var units: [(name: String, factor: Int)] {
            switch self {
            case .writtenBytes, .bytes:
                [
                    ("GiB", 1 << 30), ("GB", 1_000_000_000), ("MiB", 1 << 20), ("MB", 1_000_000), ("KiB", 1 << 10), ("kB", 1_000),
                    ("", 1),
                ]
            case .leaseTTL: [("d", 86_400), ("h", 3_600), ("m", 60), ("s", 1), ("", 1)]
            case .requests, .watchers, .leases, .keys: [("", 1)]
            }
        }

        /// As the configuration has it.
        public func text(_ value: Int) -> String {
            guard value != TenantLimits.unlimited else { return "unlimited" }
            return units.first { value.isMultiple(of: $0.factor) }.map { "\(value / $0.factor)\($0.name)" } ?? "\(value)"
        }
    }

    public typealias Values = [Kind: Int]

    /// Overrides a default.
    public static let unlimited: Int = .max

    /// For each user that has no value of its own.
    public var defaults: Values = [:]
    public var users: [String: Values] = [:]
    public var prefixes: [String: Values] = [:]

    public init() {}

    public var isEmpty: Bool { defaults.isEmpty && users.isEmpty && prefixes.isEmpty }

    /// On one line, and equal for equal limits. Empty if there are none.
    public var text: String { isEmpty ? "" : json.text(escaping: .minimal) }

    /// The section of a configuration file.
    public var lines: [String] { Self.lines("limits", json, depth: 0) }

    private var json: JSON {
        func object(_ values: Values) -> JSON {
            .object(Kind.allCases.compactMap { kind in values[kind].map { JSON.Field(kind.rawValue, .string(kind.text($0))) } })
        }
        func table(_ entries: [String: Values]) -> JSON {
            .object(entries.sorted { $0.key < $1.key }.map { JSON.Field($0.key, object($0.value)) })
        }
        let all: JSON = .fields(["default": object(defaults), "users": table(users), "prefixes": table(prefixes)])
        return .object(all.object?.filter { $0.value != .object([]) } ?? [])
    }

    private static func lines(_ key: String, _ value: JSON, depth: Int) -> [String] {
        let start: String = String(repeating: "  ", count: depth) + key + ":"
        guard let fields = value.object, !fields.isEmpty else { return [start + " " + (value.string ?? "{}")] }
        return [start]
            + fields.flatMap { field in
                let isName: Bool = depth == 1 && field.value.object != nil
                return lines(
                    isName ? JSON.string(field.name).text(escaping: .minimal) : field.name, field.value, depth: depth + 1)
            }
    }
}
