import Records

/// After `quorate move`, a member proposes its new peer URLs until they are committed. The others cannot dial it before that, but they
/// send their messages on the streams that it opens.
struct AddressUpdate {
    /// Empty once there is nothing to propose.
    private var peerURLs: [String]
    private var isProposing: Bool = false

    init(_ settings: MemberSettings) { peerURLs = settings.movedPeerURLs }

    var isFinished: Bool { peerURLs.isEmpty }

    /// Also proposes URLs that this member's own list has already, because that list may be outdated. It does not wait until the
    /// member is ready: a member that needs a snapshot gets it only at its new address.
    mutating func tick(_ status: MemberStatus, _ output: inout TurnOutput) {
        guard !isFinished, !isProposing, status.hasLeader, status.membership.members.contains(where: { $0.id == status.memberID })
        else { return }
        // The entry would be refused when it is applied, until the other member has moved too.
        let isTaken: Bool = status.membership.members.contains {
            $0.id != status.memberID && $0.peerURLs.contains(where: peerURLs.contains)
        }
        if isTaken, status.isReady { return }
        isProposing = true
        output.call(.local(.changeMembership(.update(status.memberID, peerURLs: peerURLs))), for: .addressUpdate)
    }

    mutating func handle(_ answer: MemberAnswer, _ output: inout TurnOutput) {
        isProposing = false
        if case .refused = answer { return }
        peerURLs = []
        output.events.append(.moveFinished)
    }
}
