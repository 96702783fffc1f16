import Configuration
import Enrolment
import LocalHost
import MemberAccess
import TLS

/// What `quorate status` learns from the other members. It knows none without a `pki-dir`, and skips those that are silent.
struct OtherMembers {
    /// The settings that differ from those of this host's member.
    private(set) var warnings: [String] = []
    private(set) var expiringClients: [String: Int64] = [:]

    init(of configuration: MemberConfiguration?, _ client: MemberClient) {
        guard let configuration, !configuration.pkiDirectory.isEmpty, case let security = HostMember.security(configuration),
            let own = client.report(at: configuration.advertiseClientURLs.map(\.description), security)
        else { return }
        let responding: [(urls: [String], report: MemberReport)] = own.others.compactMap { urls in
            client.report(at: urls, security).map { (urls, $0) }
        }
        let differences: [String] = own.differences(from: responding.map(\.report))
        if !differences.isEmpty {
            warnings = ["WARNING: settings differ on other members: " + differences.joined(separator: ", ")]
        }
        expiringClients = client.expiringClients(at: responding.map(\.urls), security)
    }
}
