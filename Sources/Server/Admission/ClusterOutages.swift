import Configuration
import Enrolment
import LinuxHost
import Member
import Raft
import Records
import Synchronization

/// Finds out whether the cluster was down when a certificate expired. This member's own outage does not prove that.
final class ClusterOutages: Sendable {
    private let pki: PKIDirectory
    /// The last report of each other voter, so that a returning fleet causes few queries. Locked during a query.
    private let reported: Mutex<[MemberID: [Outage]]> = Mutex([:])

    init(_ configuration: MemberConfiguration) { pki = PKIDirectory(configuration.pkiDirectory) }

    var own: [Outage] { OutageRecord(file: pki.outagesFile)?.outages ?? [] }

    func requireOutage(at expiry: Int64, _ status: MemberStatus) throws {
        let own: [Outage] = own
        let refusal: String =
            "the certificate has expired, and not during a recent outage of the cluster: run quorate join with a new token"
        guard own.contains(where: { $0.excuses(expiry: expiry, now: SystemClock.wallSeconds()) }) else {
            throw EnrolmentError(refusal)
        }
        let voters: [MemberRecord] = status.membership.members.filter { !$0.isLearner }
        let client = try EnrolmentClient(pki, timeout: .seconds(5))
        var silent: [String] = []
        let wasDown: Bool? = reported.withLockIfAvailable { reported in
            reported = reported.filter { id, _ in voters.contains { $0.id == id } }
            reported[status.memberID] = own
            func isProved(by known: [MemberID: [Outage]]) -> Bool {
                Outage.stoppedCluster(voters.map { known[$0.id] ?? [] }, expiry: expiry, now: SystemClock.wallSeconds())
            }
            for voter in voters where voter.id != status.memberID && !isProved(by: reported) {
                if let report = client.report(from: voter.clientURLs), report.name == voter.name {
                    reported[voter.id] = report.outages
                } else {
                    silent.append(voter.label)
                }
            }
            return isProved(by: reported)
        }
        guard let wasDown else { throw EnrolmentError("another expired certificate is being checked", .busy) }
        guard !wasDown else { return }
        guard !silent.isEmpty else { throw EnrolmentError(refusal) }
        throw EnrolmentError(
            "the certificate has expired, and \(silent.joined(separator: ", ")) did not confirm that the cluster was down then: "
                + "start or upgrade these members, or run quorate join with a new token", .busy)
    }
}
