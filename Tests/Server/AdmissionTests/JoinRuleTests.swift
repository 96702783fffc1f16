import Addresses
import Enrolment
import Member
import Records
import Testing

@testable import Admission

struct JoinRuleTests {
    /// A letter per member, numbered from 1: voter, learner, or a learner that is unstarted. A new ID is 99.
    private func seat(
        _ members: String, name: String = "new", host: Int = 9, replaces: String = "", own: UInt64? = nil,
        replaced: UInt64? = nil, removed: [UInt64] = [], listedHost: Int? = nil
    ) -> String {
        let records = members.enumerated().map { offset, kind in
            MemberRecord(
                id: UInt64(offset + 1), name: kind == "u" ? "" : "node\(offset + 1)",
                peerURLs: ["https://10.0.8.\(offset + 1):2380"],
                isLearner: kind != "v")
        }
        let rule = JoinRule(
            membership: MembershipRecord(members: records, removed: removed), learnerLimit: 2, pendingNames: [2: "pending"])
        let request = MemberJoinRequest(
            secret: [], name: name, peerAddress: EndpointAddress(scheme: .https, host: "10.0.8.\(host)", port: 2380), zone: "",
            replaces: replaces, challenge: "c")
        var invitation = Invitation(expiry: 0)
        (invitation.memberID, invitation.replacedID) = (own, replaced)
        invitation.peerURL = listedHost.map { "https://10.0.8.\($0):2380" } ?? ""
        do {
            let seat = try rule.seatRequest(request, invitation, random: 99)
            return "\(seat.evidence): \(seat.new)" + (seat.old.map { " for \($0)" } ?? "")
        } catch { return "\(error.kind): \(error)" }
    }

    @Test func theSecretAdmitsOnlyTheAddressThatWasDialled() {
        #expect(seat("vvv", host: 3, replaces: "3", listedHost: 3) == "secret: 99 for 3")
        #expect(seat("vvv", host: 9, listedHost: 8).hasPrefix("refused: the token admits only"))
    }

    @Test func namesAreUnique() {
        #expect(seat("vvv", name: "node2").hasPrefix("refused: a member is already named node2"))
        #expect(seat("vu", name: "pending").hasPrefix("refused: a member is already named pending"))
        #expect(seat("vvv", name: "node2", replaces: "node3").hasPrefix("refused: a member is already named"))
        #expect(seat("vu", name: "pending", host: 2) == "token: 2")
    }

    @Test func theReplacedMemberIsResolvedOnce() {
        #expect(seat("vvv", name: "node3", host: 3, replaces: "node3") == "token: 99 for 3")
        #expect(seat("vv", replaces: "node3").hasPrefix("refused: no member is named node3"))
        #expect(seat("vvv", replaces: "node3", replaced: 7, removed: [7]) == "token: 99")
    }

    @Test func aResumedJoinAddsNoSecondMemberAndRevivesNone() {
        #expect(seat("vu", host: 2, own: 2) == "token: 2" && seat("v", own: 2) == "token: 2")
        #expect(seat("vu", host: 9, own: 2).hasPrefix("refused: an interrupted join used another address"))
        #expect(seat("vl", host: 2, own: 2).hasPrefix("refused: the token was already used"))
        #expect(seat("v", own: 2, removed: [2]).hasPrefix("refused: the token was already used"))
    }

    @Test func aRedeemedTokenBelongsToOneKey() throws {
        var invitation = Invitation(expiry: 100)
        #expect(try JoinRule.authorize(invitation, key: "a", now: 100) == invitation)
        #expect(throws: EnrolmentError.self) { try JoinRule.authorize(invitation, key: "a", now: 101) }
        #expect(throws: EnrolmentError.self) { try JoinRule.authorize(Invitation(expiry: 86_400), key: "a", now: 100) }
        invitation.key = "a"
        #expect(try JoinRule.authorize(invitation, key: "a", now: 101) == invitation)
        #expect(throws: EnrolmentError.self) { try JoinRule.authorize(invitation, key: "a", now: 8 * 86_400) }
        #expect(throws: EnrolmentError.self) { try JoinRule.authorize(invitation, key: "b", now: 1) }
    }

    @Test func oneSourceCannotUseUpTheOthersRequests() {
        var limiter = EnrolmentLimiter()
        func accepted(_ source: String, second: UInt64) -> Int {
            (0..<100).count { _ in
                guard limiter.begin(from: source, now: second * 1_000_000_000) else { return false }
                limiter.finish()
                return true
            }
        }
        #expect([accepted("a", second: 1), accepted("b", second: 1), accepted("a", second: 2)] == [30, 30, 5])
        let running = (0..<100).count { limiter.begin(from: "source \($0)", now: 0) }
        #expect(running == EnrolmentLimiter.mostRunning)
        let members = (0..<100).count { limiter.begin(from: "member \($0)", isMember: true, now: 0) }
        #expect(members == EnrolmentLimiter.reservedForMembers)
    }
}
