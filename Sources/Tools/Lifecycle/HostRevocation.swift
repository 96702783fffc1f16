import ClusterIdentity
import CommandLine
import Enrolment
import MemberAccess

/// Shuts out the host of a member that `quorate leave NAME` has removed.
struct HostRevocation {
    private let pki: PKIDirectory
    private let socket: MemberClient

    /// nil if Quorate issues no certificates here.
    init?(pkiDirectory: String, _ socket: MemberClient) {
        (pki, self.socket) = (PKIDirectory(pkiDirectory), socket)
        guard !pkiDirectory.isEmpty, pki.issuesPeerCertificates else { return nil }
    }

    private var keys: HostKeys { HostLayout.asOwner(of: pki.path) { pki.record { _ in }.hostKeys } }

    func knowsKeys(of label: String) -> Bool { keys.held[label] != nil || keys.revokedHosts.contains(label) }

    /// - Parameter id: nil if the member was removed earlier.
    func run(_ name: String, id: String?) throws {
        let before: Set<String> = keys.revoked
        // The leader may have responded before this member has applied the removal.
        let list: MemberList = try Progress.retry(seconds: 30) {
            guard let list = try socket.members(), !list.members.contains(where: { $0.id == id }) else {
                throw EnrolmentError(
                    "the keys of \(name) are not revoked yet, because this host's member has not seen the removal", .busy)
            }
            return list
        }
        // Another member may have the same name.
        let label: String = list.members.contains { $0.name == name } ? id ?? name : name
        _ = try socket.send(.revokeHost(label))
        let after: HostKeys = keys
        let warnings: [String] = HostLayout.asOwner(of: pki.path) {
            after.confirmRevocation(of: label, by: list.members.map { ($0.label, $0.clientURLs) }, pki)
        }
        if !after.revoked(of: label).isEmpty { Progress.done("revoked the keys of \(name)", isChange: after.revoked != before) }
        warnings.forEach(Progress.warn)
    }
}
