import Bytes
import ClientAPI
import Enrolment
import LinuxHost
import Member
import Telemetry

/// Merges the revocations in `pki-dir` with those of the other members. Members only fetch, so no request can revoke a name.
struct RevocationSync: Sendable {
    private static let failures: LinePace = LinePace(every: .seconds(60))
    private static let intervalSeconds: Int64 = 3

    private let pki: PKIDirectory
    private let enforcer: RevocationGuard
    private let member: any MemberPort
    private let log: Log

    /// Merges once before it returns, so that a member that was down does not serve a name that was revoked meanwhile.
    static func start(_ pki: PKIDirectory, _ enforcer: RevocationGuard, _ member: any MemberPort, _ log: Log) {
        guard pki.issuesCertificates else { return }
        let sync = RevocationSync(pki: pki, enforcer: enforcer, member: member, log: log)
        sync.fetch(from: Array(Set(sync.otherMembers + sync.recordedMembers)))
        RenewalThread.start(after: 1, sync.run)
    }

    @Sendable private func run() -> Int64 {
        fetch(from: otherMembers)
        attempt { if otherMembers != recordedMembers { try record(otherMembers) } }
        return Self.intervalSeconds
    }

    /// The client URLs of each.
    private var otherMembers: [[String]] {
        let status: MemberStatus = member.published.status
        return status.membership.members.filter { $0.id != status.memberID }.map(\.clientURLs)
    }

    /// A starting member has not applied its log yet, so its own view of the membership may be outdated.
    private var recordedMembers: [[String]] {
        let json: JSON? = SmallFile.read(pki.otherMembersFile).flatMap { try? JSON(parsing: $0) }
        return (json?.array ?? []).map { ($0.array ?? []).compactMap(\.string) }
    }

    private func record(_ members: [[String]]) throws {
        try PrivateFile.write(JSON.array(members.map { .array($0.map(JSON.string)) }).text() + "\n", to: pki.otherMembersFile)
    }

    private func fetch(from members: [[String]]) {
        attempt { try merge([]) }
        attempt {
            let client = try EnrolmentClient(pki, timeout: .seconds(2))
            let recorded: EnforcingMembers = EnforcingMembers(pki)
            var enforcing: EnforcingMembers = recorded
            for urls in members {
                do throws(EnrolmentError) {
                    let report: HolderReport = try client.holders(from: urls)
                    enforcing.note(urls, failure: nil)
                    attempt { try merge(report.revoked) }
                } catch { enforcing.note(urls, failure: error) }
            }
            enforcing.keep(only: members)
            if enforcing != recorded { try enforcing.write(to: pki) }
        }
    }

    private func attempt(_ work: () throws -> Void) {
        do { try work() } catch {
            if Self.failures.next() != nil { log.warn("failed to update the revocations", ["error": .error(error)]) }
        }
    }

    /// A corrupt file is rewritten, and a full disk does not delay enforcement.
    private func merge(_ names: [String]) throws {
        let (enforced, stored) = (enforcer.revocations, try? pki.revocations())
        var merged: Revocations = enforced
        try merged.add((stored?.names ?? []).union(names))
        if merged != enforced {
            enforcer.enforce(merged)
            log.info("revoked certificates", ["names": .strings(merged.names.subtracting(enforced.names).sorted())])
        }
        if merged != stored { try pki.store(merged) }
    }
}
