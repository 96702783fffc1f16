import Bytes
import Glibc
import HTTP

/// OpenTelemetry's environment variables, which etcd's exporter reads.
struct TraceEnvironment: Sendable {
    /// Sent with each export, except those that gRPC sets itself.
    let headers: [HTTPField]
    let resource: [String: String]

    init() {
        let given: [String: String] =
            Self.pairs("OTEL_EXPORTER_OTLP_TRACES_HEADERS") ?? Self.pairs("OTEL_EXPORTER_OTLP_HEADERS") ?? [:]
        headers = given.map { HTTPField($0.lowercased(), $1) }.filter {
            !["content-type", "te", "user-agent"].contains($0.name) && HTTP1ClientRequest("POST", "/", fields: [$0]).isValid
        }
        resource = Self.pairs("OTEL_RESOURCE_ATTRIBUTES") ?? [:]
    }

    /// Reads `key=value,key=value` with percent-encoded values, and skips what is malformed. nil if the variable is empty.
    private static func pairs(_ name: String) -> [String: String]? {
        guard let text = getenv(name).map({ String(cString: $0) }), !text.isEmpty else { return nil }
        return text.split(separator: ",").reduce(into: [:]) { pairs, entry in
            let parts: [String] = entry.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(
                TextLines.trimmed)
            if parts.count == 2, !parts[0].isEmpty { pairs[parts[0]] = parts[1].withoutPercentEscapes }
        }
    }
}
