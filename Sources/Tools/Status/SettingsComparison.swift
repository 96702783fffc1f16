import Configuration
import Enrolment
import LocalHost

/// Compares the settings of this host's member with those of the other members.
enum SettingsComparison {
    /// For the end of the status line. Empty if nothing differs, or the member has no `pki-dir`. Silent members are skipped.
    static func warning(for configuration: MemberConfiguration) -> String {
        guard !configuration.pkiDirectory.isEmpty,
            let client = try? EnrolmentClient(HostMember.security(configuration), timeout: .seconds(1)),
            let own = client.report(from: configuration.advertiseClientURLs.map(\.description))
        else { return "" }
        let differences: [String] = own.differences(from: own.others.compactMap(client.report))
        return differences.isEmpty ? "" : ", WARNING: settings differ on other members: " + differences.joined(separator: ", ")
    }
}
