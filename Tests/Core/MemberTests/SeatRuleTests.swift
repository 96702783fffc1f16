import MemberControl
import Records
import Testing

@testable import Member

struct SeatRuleTests {
    private static let everyone: [SeatRequest.Evidence] = [.token, .secret, .emptyVolume, .damagedLog, .command]
    private static let standby = MemberIdentity.standbyID(random: 0)

    /// A letter per member, numbered from 1: healthy, silent, behind, learner, unstarted learner, or a standby that is down.
    private func next(
        _ members: String, _ evidence: SeatRequest.Evidence = .token, old: UInt64? = nil, new: UInt64 = 99, host: UInt64? = nil,
        removed: [UInt64] = [], isCheck: Bool = false, hasAlarms: Bool = false
    ) -> String {
        let entries = members.enumerated().map { (number: UInt64($0.offset + 1), kind: $0.element) }
        let records = entries.map {
            MemberRecord(
                id: $0.number | ($0.kind == "y" ? Self.standby : 0), name: $0.kind == "u" ? "" : "node\($0.number)",
                peerURLs: ["https://10.0.8.\($0.number):2380"], isLearner: "luy".contains($0.kind))
        }
        let health = zip(entries, records).map {
            ClusterHealth.Entry(
                id: $1.id, isLearner: $1.isLearner, state: "suy".contains($0.kind) ? .silent : $0.kind == "b" ? .behind : .healthy
            )
        }
        let rule = SeatRule(
            cluster: ClusterView(MembershipRecord(members: records, removed: removed), ClusterHealth(members: health)),
            learnerLimit: 2, hasAlarmsToClear: hasAlarms)
        let request = SeatRequest(evidence, old: old, new: new, peerURLs: ["https://10.0.8.\(host ?? (old ?? 9) & 0xff):2380"])
        return "\(rule.next(request.checking(isCheck)))"
    }

    @Test(arguments: everyone) func everyReplacementTakesTheSameSteps(evidence: SeatRequest.Evidence) {
        #expect(next("hhs", evidence, old: 3) == "remove(3)")
        #expect(next("hh", evidence, old: 3, removed: [3], hasAlarms: true) == "clearAlarms")
        #expect(next("hh", evidence, old: 3, removed: [3]) == "addLearner")
        #expect(next("hhu", evidence, old: 7, host: 3, removed: [7]) == "done(3)")
    }

    @Test(arguments: everyone) func aRepeatedRequestNeverRemovesTheSuccessor(evidence: SeatRequest.Evidence) {
        for successor in ["hhu", "hhl", "hhh", "hhs"] {
            #expect(next(successor, evidence, old: 7, new: 3, host: 3, removed: [7]) == "done(3)")
        }
        #expect(next("hhs", evidence, old: 7, host: 3, removed: [7]).hasPrefix("refuse"))
        #expect(next("hh", evidence, old: 7, removed: [7, 99]).hasPrefix("refuse"))
    }

    @Test(arguments: everyone) func nothingIsRemovedWhileItRespondsOrTheQuorumNeedsIt(evidence: SeatRequest.Evidence) {
        #expect(next("hhh", evidence, old: 3).hasPrefix(evidence == .token ? "refuse(\"node3 still responds" : "wait"))
        #expect(["hss", "hbs", "hhsss"].allSatisfy { next($0, evidence, old: 3).hasPrefix("wait") })
    }

    @Test(arguments: everyone) func onlyAPodsMemberIsRemovedBeforeItsSuccessorCanFollow(evidence: SeatRequest.Evidence) {
        #expect(next("hhsll", evidence, old: 3).hasPrefix(evidence == .emptyVolume ? "remove(3)" : "wait(\"other learners"))
    }

    @Test(arguments: everyone) func onlyATokenChangesTheAddressOrTheRole(evidence: SeatRequest.Evidence) {
        let expected = evidence == .token ? "remove" : "refuse"
        #expect(next("hhs", evidence, old: 3, host: 9).hasPrefix(expected))
        #expect(next("hhhy", evidence, old: Self.standby | 4).hasPrefix(expected))
        #expect(next("hhhy", evidence, old: Self.standby | 4, new: Self.standby | 99).hasPrefix("remove"))
        #expect(next("hhs", evidence, old: 3, new: Self.standby | 99).hasPrefix("refuse(\"node3 is not a standby"))
        #expect(next("hhu", evidence, old: 7, new: Self.standby | 99, host: 3, removed: [7]).hasPrefix("refuse"))
    }

    @Test func aDamagedMemberNeedsAllOtherVotersAndAcceptsItsRemoval() {
        #expect(next("hhshs", .damagedLog, old: 3) == "wait(\"waiting for node5 to be healthy\")")
        #expect(next("hhshs", .command, old: 3) == "remove(3)")
        #expect(next("hhsy", .damagedLog, old: Self.standby | 4, new: Self.standby | 99).hasPrefix("wait"))
        #expect(next("hs", .damagedLog, old: 2).hasPrefix("refuse"))
        #expect(next("hh", .damagedLog, old: 3, removed: [3], isCheck: true).hasPrefix("refuse(\"it is no longer"))
        #expect(next("hh", .damagedLog, old: 3).hasPrefix("refuse(\"it is no longer"))
    }

    @Test func aLearnerIsAddedOnlyToAHealthyClusterWithAFreeSlot() {
        #expect(["h", "hl", "hhh", "hhhs", "hhhhs"].allSatisfy { next($0) == "addLearner" })
        #expect(next("hhs").contains("node3 is silent; start node3, or if it is lost, join with --replace node3"))
        #expect(next("hss", old: 3).hasSuffix("; start node2\")"))
        #expect(next("hlu").hasPrefix("wait(\"other learners must be promoted or removed first: node2, 3"))
        #expect(next("hl", host: 2).contains("--replace node2"))
    }

    @Test func requestsAndResponsesSurviveThePeerPort() {
        for request in [
            SeatRequest(.secret, old: .max, new: 1, peerURLs: ["a"]).checking(),
            SeatRequest(.token, old: nil, new: 2, peerURLs: ["a"]),
        ] {
            #expect(
                SeatRequest(decodingJSON: request.json) == request && SeatRequest(decodingJSON: request.json.dropLast()) == nil)
        }
        #expect(SeatRequest(decodingJSON: SeatRequest(.token, old: nil, new: 0, peerURLs: ["a"]).json) == nil)
        for response: SeatResponse in [.seated(.max), .proceed, .deferred("a"), .refused("b"), .unavailable("c")] {
            #expect(SeatResponse(status: response.http.status, body: Array(response.http.text.utf8)) == response)
        }
    }
}
