import Bytes
import Enrolment
import Member
import Raft
import Records

/// Validates a join against its token, and turns it into a ``SeatRequest``.
struct JoinRule {
    let membership: MembershipRecord
    let learnerLimit: Int
    /// The names of members that have joined but not started, which the membership lacks.
    let pendingNames: [MemberID: String]

    /// Whether the key may use the invitation. The key that redeemed it may resume after its expiry.
    static func authorize(_ invitation: Invitation?, key: String, now: Int64) throws(EnrolmentError) -> Invitation {
        guard let invitation else {
            throw EnrolmentError(
                "the token is unknown: it was altered, has expired, was issued by another member, "
                    + "or was cancelled by a revocation or a rotation of the CAs")
        }
        guard invitation.key.isEmpty || invitation.key == key else {
            throw EnrolmentError("the token was already used by \(invitation.name): run quorate invite member for a new one")
        }
        guard now - (invitation.key.isEmpty ? 0 : Invitation.resumptionSeconds) <= invitation.expiry else {
            throw .expired(at: invitation.expiry, now: now)
        }
        // The slack lets a token survive a small correction of the clock.
        guard !invitation.key.isEmpty || invitation.expiry <= now + 2 * Invitation.longestSeconds else {
            throw EnrolmentError(
                "the token was issued while the member's clock was ahead: run quorate invite member for a new one")
        }
        return invitation
    }

    /// - Parameter random: for the ID, unless an earlier attempt has chosen one.
    func seatRequest(_ request: MemberJoinRequest, _ invitation: Invitation, random: UInt64) throws(EnrolmentError) -> SeatRequest
    {
        let url: String = request.peerAddress.description
        let evidence: SeatRequest.Evidence = invitation.peerURL.isEmpty ? .token : .secret
        guard evidence == .token || invitation.peerURL == url else {
            throw EnrolmentError("the token admits only \(invitation.peerURL)")
        }
        if let id = invitation.memberID, try isAdded(id, url: url) {
            try requireRole(of: id, request)
            return SeatRequest(evidence, old: nil, new: id, peerURLs: [url])
        }
        let replaced: MemberRecord? = try replacedMember(request, invitation)
        let others: [MemberRecord] = membership.members.filter { $0.id != replaced?.id }
        let isOccupied: Bool = others.contains { $0.peerURLs.contains(url) && !($0.isLearner && $0.name.isEmpty) }
        // The leader refuses an address that is taken, and that refusal is the more useful one.
        if !isOccupied {
            try requireFreeName(request, among: others.filter { !$0.peerURLs.contains(url) }, evidence)
            if let leftover = others.first(where: { $0.peerURLs.contains(url) }) {
                try requireRole(of: leftover.id, request)
                return SeatRequest(evidence, old: replaced?.id, new: leftover.id, peerURLs: [url])
            }
            if request.isStandby, replaced?.isStandby != false { try requireSlotForStandby(among: others) }
        }
        let earlier: MemberID? = invitation.memberID.flatMap { MemberIdentity.isStandbyID($0) == request.isStandby ? $0 : nil }
        let new: MemberID = earlier ?? SeatRequest.newID(random: random, isStandby: request.isStandby)
        return SeatRequest(evidence, old: replaced?.id, new: new, peerURLs: [url])
    }

    private func requireFreeName(_ request: MemberJoinRequest, among members: [MemberRecord], _ evidence: SeatRequest.Evidence)
        throws(EnrolmentError)
    {
        guard members.contains(where: { ($0.name.isEmpty ? pendingNames[$0.id] : $0.name) == request.name }) else { return }
        // `init --peers` has no `--replace`.
        let remedy: String = evidence == .token ? "add --replace" : "on a member's host run quorate leave"
        throw EnrolmentError("a member is already named \(request.name): choose another --name, or \(remedy) \(request.name)")
    }

    /// The ID of a learner from an earlier attempt has fixed its role.
    private func requireRole(of id: MemberID, _ request: MemberJoinRequest) throws(EnrolmentError) {
        guard MemberIdentity.isStandbyID(id) != request.isStandby else { return }
        throw EnrolmentError(
            "an earlier join added this host \(request.isStandby ? "without" : "with") --standby: repeat that, or run quorate leave \(MemberIdentity.text(id)) and join with a new token"
        )
    }

    /// Standbys count towards `max-learners`, which every member checks when it applies an addition. They must leave a slot for other
    /// joins.
    private func requireSlotForStandby(among members: [MemberRecord]) throws(EnrolmentError) {
        let needed: Int = members.count(where: \.isStandby) + 2
        guard learnerLimit < needed else { return }
        throw EnrolmentError(
            "a standby would block other joins, because max-learners is \(learnerLimit): set it to \(needed) on every member, and restart them"
        )
    }

    /// An earlier release would count a standby as the third voter. Members with different limits would disagree on a later addition.
    ///
    /// - Parameter query: returns nil for a member that does not respond.
    func requireSupportForStandby(_ request: MemberJoinRequest, own: MemberID, query: (MemberRecord) -> MemberReport?)
        throws(EnrolmentError)
    {
        let replaced: MemberID? = request.replaces.isEmpty ? nil : membership.member(named: request.replaces)?.id
        for member in membership.members
        where !member.name.isEmpty && !member.isStandby && member.id != own && member.id != replaced {
            guard let report = query(member), report.name == member.name, report.supportsStandbys else {
                throw EnrolmentError(
                    "\(member.name) is down, or runs etcd or a release without standbys: start or upgrade it first")
            }
            guard report.settings["max-learners"] == String(learnerLimit) else {
                throw EnrolmentError(
                    "max-learners differs on \(member.name): set the same value on every member, and restart them")
            }
        }
    }

    private func isAdded(_ id: MemberID, url: String) throws(EnrolmentError) -> Bool {
        let own = membership.members.first { $0.id == id }
        // A member that has run must not come back without its log.
        guard !membership.removed.contains(id), own?.name.isEmpty != false else {
            throw EnrolmentError("the token was already used by this host: run quorate invite member for a new one")
        }
        guard let own else { return false }
        guard own.peerURLs == [url] else {
            throw EnrolmentError("an interrupted join used another address, \(own.peerURLs.joined()): join with a new token")
        }
        return true
    }

    /// nil if there is none, or it has been removed.
    private func replacedMember(_ request: MemberJoinRequest, _ invitation: Invitation) throws(EnrolmentError) -> MemberRecord? {
        guard !request.replaces.isEmpty else { return nil }
        if let id = invitation.replacedID, membership.removed.contains(id) { return nil }
        // The request of an interrupted run may have taken effect since the token was issued.
        if !invitation.peerURL.isEmpty, MemberIdentity.parse(request.replaces).map(membership.removed.contains) == true {
            return nil
        }
        guard let member = membership.member(named: request.replaces) else {
            throw EnrolmentError(membership.whyNoMember(named: request.replaces))
        }
        return member
    }
}

extension Invitation {
    /// To be stored before the membership changes, so that a resumed join neither adds a second member nor removes the successor.
    mutating func bind(to request: SeatRequest) {
        memberID = request.new
        replacedID = request.old ?? replacedID
    }
}

extension EnrolmentError {
    static func expired(at time: Int64, now: Int64) -> EnrolmentError {
        EnrolmentError(
            "the token expired at \(CalendarTime(seconds: time).rfc3339), and the member's clock shows "
                + "\(CalendarTime(seconds: now).rfc3339): run quorate invite for a new one")
    }
}
