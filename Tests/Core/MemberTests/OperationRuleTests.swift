import Bytes
import Host
import Member
import MemberControl
import Testing

/// Members are numbered from 1. A zone follows the colon, and a leading `+` marks a learner.
private func health(_ members: String...) -> ClusterHealth {
    ClusterHealth(
        members: members.enumerated().map { position, text in
            let parts = text.drop { $0 == "+" }.split(separator: ":").map(String.init)
            return ClusterHealth.Entry(
                id: UInt64(position + 1), isLearner: text.hasPrefix("+"), state: ClusterHealth.State(rawValue: parts[0])!,
                zone: parts.count > 1 ? parts[1] : "")
        })
}

private func time(_ seconds: Int64) -> Instant { Instant(nanoseconds: 0) + .seconds(seconds) }

@Suite struct OperationRuleTests {
    @Test func theSecondVoterNeedsAHealthyThird() {
        func obstacle(_ health: ClusterHealth, of id: UInt64 = 2, two: Bool = false) -> Obstacle? {
            health.obstacleToAutoPromotion(of: id, allowsTwoVoters: two)
        }
        #expect(obstacle(health("healthy", "+healthy")) == .thirdMember)
        #expect(obstacle(health("healthy", "+healthy", "+behind")) == .thirdMember)
        #expect(obstacle(health("healthy", "+healthy", "+healthy")) == nil)
        #expect(obstacle(health("healthy", "+healthy"), two: true) == nil)
        #expect(obstacle(health("healthy", "+behind"), two: true) == .catchingUp)
        #expect(obstacle(health("healthy", "+healthy", "healthy")) == nil)
        #expect(obstacle(health("healthy", "+healthy", "corrupt", "restarting")) == .quorum)
    }

    @Test func aRestartNeedsAQuorumOfOtherHealthyVoters() {
        #expect(health("healthy", "healthy", "healthy").allowsRestart(of: 1))
        #expect(!health("healthy", "restarting", "healthy", "+healthy").allowsRestart(of: 1))
        #expect(health("healthy", "behind", "healthy").allowsRestart(of: 2))
        #expect(health("healthy", "silent", "healthy", "+healthy").allowsRestart(of: 4))
        #expect(health("healthy", "silent", "healthy", "healthy", "healthy").allowsRestart(of: 1))
    }

    @Test func turnsNeverOverlapAndFollowTheIDs() {
        let cluster = health("healthy", "healthy", "healthy")
        let allowed = (UInt64(0)..<30).map { second in
            (UInt64(1)...3).filter { RestartTurns.obstacle(for: $0, cluster, unixSeconds: 3000 + second) == nil }
                .map(String.init).joined()
        }
        #expect(allowed.map { $0.isEmpty ? "-" : $0 }.joined() == "1111------2222------3333------")
        #expect(RestartTurns.obstacle(for: 1, health("healthy", "silent", "healthy"), unixSeconds: 3000) == .quorum)
    }

    @Test func criticalZonesAreThoseThatTheQuorumNeeds() {
        #expect(health("healthy:a", "healthy:b", "healthy:c").criticalZones == [])
        #expect(health("healthy:a", "silent:a", "healthy:b", "+healthy:c").criticalZones == ["a"])
        #expect(health("healthy:b", "healthy:b", "healthy:a", "healthy:a").criticalZones == ["a", "b"])
        #expect(health("healthy", "healthy", "healthy:a").criticalZones == [])
        #expect(health("healthy:a", "+healthy:a").criticalZones == [])
    }

    @Test func zonesSurviveTheReport() {
        let report = health("healthy:a", "restarting", "+silent:b")
        #expect(ClusterHealth(decodingJSON: report.json.bytes()) == report)
    }

    @Test(arguments: [
        "", "[]", #"{"action":"stop"}"#, #"{"action":"restart","member":"node3"}"#, #"{"action":"force","member":3}"#,
    ])
    func malformedRestartRequestsAreRejected(text: String) {
        #expect(RestartRequest(decodingJSON: Array(text.utf8)) == nil)
    }
}
