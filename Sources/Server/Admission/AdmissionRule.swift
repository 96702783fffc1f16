import Bytes
import Enrolment
import Member
import MemberControl
import Raft
import Records

/// Decides the next step of a member's join.
struct AdmissionRule {
    enum Step: Equatable {
        /// The member that is being replaced.
        case remove(MemberID)
        case addLearner
        /// The joiner is this learner, which has never started.
        case admit(MemberID)
    }

    /// `init --peers` has no `--replace`.
    private static let removalAdvice: String = "on a member's host run quorate leave"

    let cluster: ClusterView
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

    func next(_ request: MemberJoinRequest, _ invitation: Invitation) throws(EnrolmentError) -> Step {
        let url = request.peerAddress.description
        guard invitation.peerURL.isEmpty || invitation.peerURL == url else {
            throw EnrolmentError("the token admits only \(invitation.peerURL)")
        }
        if let id = invitation.memberID, let step = try resumed(id, url: url) {
            try requireRole(of: id, request)
            return step
        }
        let replaced = try replacedMember(request, invitation)
        let others = cluster.members.filter { $0.id != replaced?.id }
        let occupant = others.first { $0.peerURLs.contains(url) }
        // An unstarted learner at this address is left from an earlier attempt with another token.
        if let occupant, !occupant.isLearner || !occupant.name.isEmpty {
            throw EnrolmentError("\(url) belongs to \(occupant.label): to take its place, add --replace \(occupant.label)")
        }
        if others.contains(where: { $0.id != occupant?.id && ($0.name.isEmpty ? pendingNames[$0.id] : $0.name) == request.name })
        {
            let remedy: String = invitation.peerURL.isEmpty ? "add --replace" : Self.removalAdvice
            throw EnrolmentError("a member is already named \(request.name): choose another --name, or \(remedy) \(request.name)")
        }
        if let replaced {
            // Before the removal, which a refusal could not undo.
            if request.isStandby, !replaced.isStandby {
                throw EnrolmentError(
                    "\(replaced.label) is not a standby: join without --standby, or first run quorate leave \(replaced.label)")
            }
            if !invitation.peerURL.isEmpty { try requireLoss(of: replaced, at: url) }
            guard cluster.health.member(replaced.id)?.state == .silent else {
                throw EnrolmentError("\(replaced.label) still responds: stop it, or run quorate leave \(replaced.label)")
            }
            guard cluster.health.allowsRemoval(of: replaced.id) else { throw unhealthy(replacing: replaced.id) }
            return .remove(replaced.id)
        }
        if let occupant {
            try requireRole(of: occupant.id, request)
            return .admit(occupant.id)
        }
        if request.isStandby { try requireSlotForStandby() }
        try requireSlotForLearner(among: cluster.members)
        guard cluster.health.allowsAddition else { throw unhealthy(replacing: nil, canReplace: invitation.peerURL.isEmpty) }
        return .addLearner
    }

    /// With the secret, a host replaces only the member at the address that was dialled, and only if its successor can follow.
    private func requireLoss(of member: MemberRecord, at url: String) throws(EnrolmentError) {
        guard member.peerURLs.contains(url) else { throw EnrolmentError("\(member.label) is not at \(url)") }
        guard cluster.health.member(member.id)?.state == .silent else {
            throw EnrolmentError("the leader has heard from \(member.label) a moment ago", .busy)
        }
        try requireSlotForLearner(among: cluster.members.filter { $0.id != member.id })
        guard ClusterHealth(members: cluster.health.members.filter { $0.id != member.id }).allowsAddition else {
            throw unhealthy(replacing: member.id)
        }
    }

    private func requireSlotForLearner(among members: [MemberRecord]) throws(EnrolmentError) {
        let learners = members.filter(\.isLearner)
        guard learners.count < learnerLimit else {
            let names = learners.map(\.label).joined(separator: ", ")
            throw EnrolmentError(
                "other learners must be promoted or removed first: \(names); quorate leave removes an abandoned one", .busy)
        }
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
    private func requireSlotForStandby() throws(EnrolmentError) {
        let needed: Int = cluster.members.count(where: \.isStandby) + 2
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
        let replaced: MemberID? = request.replaces.isEmpty ? nil : cluster.member(named: request.replaces)?.id
        for member in cluster.members where !member.name.isEmpty && !member.isStandby && member.id != own && member.id != replaced
        {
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

    /// Names the remedy for each voter that may not recover by itself.
    private func unhealthy(replacing replaced: MemberID?, canReplace: Bool = true) -> EnrolmentError {
        let remedies: [String] = cluster.members.filter { !$0.isLearner && $0.id != replaced }.compactMap { member in
            switch cluster.health.member(member.id)?.state {
            case .silent where replaced == nil && cluster.health.allowsRemoval(of: member.id):
                "start \(member.label), or if it is lost, \(canReplace ? "join with --replace" : Self.removalAdvice) \(member.label)"
            case .silent: "start \(member.label)"
            case .corrupt: "run quorate repair on the host of \(member.label)"
            default: nil
            }
        }
        return EnrolmentError(([cluster.whyUnhealthy] + remedies).joined(separator: "; "), .busy)
    }

    /// nil if the member has not been added yet.
    private func resumed(_ id: MemberID, url: String) throws(EnrolmentError) -> Step? {
        let own = cluster.members.first { $0.id == id }
        // A member that has run must not come back without its log.
        guard !cluster.removed.contains(id), own?.name.isEmpty != false else {
            throw EnrolmentError("the token was already used by this host: run quorate invite member for a new one")
        }
        guard let own else { return nil }
        guard own.peerURLs == [url] else {
            throw EnrolmentError("an interrupted join used another address, \(own.peerURLs.joined()): join with a new token")
        }
        return .admit(id)
    }

    /// nil if there is none, or it has been removed.
    private func replacedMember(_ request: MemberJoinRequest, _ invitation: Invitation) throws(EnrolmentError) -> MemberRecord? {
        guard !request.replaces.isEmpty else { return nil }
        if let id = invitation.replacedID, cluster.removed.contains(id) { return nil }
        // The request of an interrupted run may have taken effect since the token was issued.
        if !invitation.peerURL.isEmpty, MemberIdentity.parse(request.replaces).map(cluster.removed.contains) == true {
            return nil
        }
        guard let member = cluster.member(named: request.replaces) else {
            throw EnrolmentError(cluster.whyNoMember(named: request.replaces))
        }
        return member
    }
}

extension EnrolmentError {
    static func expired(at time: Int64, now: Int64) -> EnrolmentError {
        EnrolmentError(
            "the token expired at \(CalendarTime(seconds: time).rfc3339), and the member's clock shows "
                + "\(CalendarTime(seconds: now).rfc3339): run quorate invite for a new one")
    }
}
