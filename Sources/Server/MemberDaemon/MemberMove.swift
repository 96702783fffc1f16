import Configuration
import Enrolment
import PeerTransport
import Records
import Telemetry

/// The member's part in `quorate move`.
extension MemberConfiguration {
    private var peerURLs: [String] { initialAdvertisePeerURLs.map(\.description) }

    fileprivate var pendingMove: PendingMove? {
        pkiDirectory.isEmpty ? nil : PendingMove(PKIDirectory(pkiDirectory), peerURLs: peerURLs)
    }

    /// Empty unless a move is pending.
    var movedPeerURLs: [String] { pendingMove?.isRecorded == true ? peerURLs : [] }

    /// Members that move together must find each other before they can commit their new URLs.
    func peers(in membership: MembershipRecord) -> [PeerMember] {
        let moved: [String: [String]] = pendingMove?.others ?? [:]
        return membership.members.map { member in
            let new: [String] = moved[MemberIdentity.text(member.id)] ?? []
            return PeerMember(id: member.id, urls: new + member.peerURLs.filter { !new.contains($0) })
        }
    }

    func finishMove(_ log: Log) {
        do { try pendingMove?.finish() } catch {
            log.warn("cannot remove the record of a finished move", ["error": .error(error)])
        }
    }
}
