import Addresses
import HTTP
import MemberControl
import TLS

extension MetricsPage {
    /// Of a member's cluster.
    public var alarms: [String] {
        Set(values("etcd_debugging_server_alarms", label: "alarm_type").filter { $0.value > 0 }.map(\.label)).sorted()
    }

    /// nil for etcd, and for earlier releases.
    public var verdict: Verdict? {
        values("quorate_server_verdict", label: "verdict").first { $0.value == 1 }.flatMap { Verdict(rawValue: $0.label) }
    }

    /// The clients of a member or proxy whose certificates are about to expire, with that time in Unix seconds.
    public var expiringClients: [String: Int64] {
        ["server", "proxy"].flatMap { values("quorate_\($0)_expiring_client_certificate_timestamp_seconds", label: "name") }
            .reduce(into: [:]) { $0[$1.label] = Int64(exactly: $1.value) }
    }
}

extension LocalPages {
    /// Of the members that respond at the first of their client URLs. They are queried at the same time.
    public func expiringClients(at members: [[String]], _ security: TLSClientSettings) -> [String: Int64] {
        members.compactMap { try? $0.first.map { try EndpointAddress(parsing: $0) } }.map { begin($0, "/metrics", security) }
            .compactMap { try? $0().get() }.reduce(into: [:]) {
                $0.merge(MetricsPage($1.text).expiringClients, uniquingKeysWith: min)
            }
    }
}
