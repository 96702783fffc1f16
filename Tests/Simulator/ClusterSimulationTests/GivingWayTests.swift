import EtcdAPI
import Host
import Member
import Raft
import Simulation
import Testing

@testable import ClusterSimulation

/// A leader that still exchanges heartbeats gives way to one that would do better, and to no other. Member 1 leads at the start.
@Suite struct GivingWayTests {
    /// Clients of member 2, which send a batch of writes every 100 ms whatever became of the last.
    private final class Clients {
        let led: LedCluster
        var writes: [(call: UInt64, sentAt: Instant, took: Instant.Span?)] = []
        private var ticks = 0

        init(_ led: LedCluster) { self.led = led }

        /// Every tenth value is larger than a packet.
        func run(seconds: Int, batch: Int = 1, valueBytes: Int = 100, eachTick: (Int) -> Void = { _ in }) throws {
            for tick in 0..<seconds * 10 {
                eachTick(tick)
                ticks += 1
                let value = [UInt8](repeating: 1, count: ticks.isMultiple(of: 10) ? max(4096, valueBytes) : valueBytes)
                for _ in 0..<batch {
                    writes.append(
                        (led.cluster.propose(.put(PutRequest(key: [1], value: value)), on: 2).call, led.cluster.now, nil))
                }
                try led.cluster.run(for: .milliseconds(100))
                for place in writes.indices where writes[place].took == nil && led.isApplied(writes[place].call) {
                    writes[place].took = led.cluster.now - writes[place].sentAt
                }
            }
        }

        /// No write has failed, and none that began after `time` was slow.
        func areServed(from time: Instant) -> Bool {
            writes.allSatisfy { write in write.took.map { write.sentAt < time || $0 <= .milliseconds(200) } ?? false }
        }
    }

    private func reasons(_ led: LedCluster) -> [TransferReason] {
        led.cluster.members.flatMap(\.events).compactMap {
            if case .leadershipTransfer(_, let reason) = $0, reason != .requested { reason } else { nil }
        }
    }

    private func setLink(_ one: MemberID, _ other: MemberID, isUp: Bool, _ led: LedCluster) {
        for (from, to) in [(one, other), (other, one)] {
            if isUp { led.cluster.network.unblock(from, to) } else { led.cluster.network.block(from, to) }
        }
    }

    /// As TCP, which delivers everything once the link is back.
    private func flap(_ member: MemberID, tick: Int, _ led: LedCluster) {
        for other in led.cluster.members.map(\.id) where other != member {
            for (from, to) in [(member, other), (other, member)] {
                if tick % 15 == 0 { led.cluster.network.clog(from, to) }
                if tick % 15 == 6 { led.cluster.unclog(from, to) }
            }
        }
    }

    @Test(arguments: scaled([3], long: [3, 5]), [TransferReason.cannotReplicate, .unreachableFollower, .slowLink, .slowWAL])
    func clientsOfAHealthyMemberAreSoonServedAgain(size: Int, trouble: TransferReason) throws {
        let led = try LedCluster(size, seed: UInt64(size))
        let clients = Clients(led)
        try clients.run(seconds: 1)
        let start = led.cluster.now
        switch trouble {
        case .cannotReplicate: led.cluster.network.losesLargePackets = [1]
        case .unreachableFollower: setLink(1, 2, isUp: false, led)
        case .slowLink: led.cluster.network.outboundDelay[1] = .milliseconds(300)
        default: break
        }
        try clients.run(seconds: 14) { tick in
            // One sync in each 1.5 s stalls.
            if trouble == .slowWAL { led.cluster.member(1).diskDelay = .milliseconds(tick % 15 == 0 ? 800 : 0) }
        }
        #expect(reasons(led) == [trouble] && led.elections == 1)
        #expect(clients.areServed(from: start + .seconds(trouble == .slowLink || trouble == .slowWAL ? 10 : 5)))
    }

    @Test func aSlowLinkIsFoundUnderLoadAndWithoutWrites() throws {
        for batch in [0, 10] {
            let led = try LedCluster(seed: 1)
            led.cluster.network.outboundDelay[1] = .milliseconds(300)
            try Clients(led).run(seconds: batch == 0 ? 13 : 10, batch: batch, valueBytes: 2000)
            #expect(reasons(led) == [.slowLink], "\(batch) writes at a time")
        }
    }

    /// The second delay leaves no time for a transfer within the election timeout.
    @Test(arguments: [([2], 300), ([2, 3], 850)] as [([MemberID], Int64)])
    func aSlowLinkToTheClientsMemberIsLeft(followers: [MemberID], milliseconds: Int64) throws {
        let led = try LedCluster(seed: 1)
        let clients = Clients(led)
        // Heartbeats must not pause for an election timeout, so the delay grows in steps.
        try clients.run(seconds: 16) { tick in
            for id in followers {
                for link in [VirtualNetwork.Link(from: 1, to: id), VirtualNetwork.Link(from: id, to: 1)] {
                    led.cluster.network.linkDelay[link] = .milliseconds(min(milliseconds, 150 * Int64(tick + 1)))
                }
            }
        }
        #expect(reasons(led) == [.slowLink] && led.elections == 1 && clients.areServed(from: led.cluster.now + .seconds(-5)))
    }

    /// The follower's own large write blocks its stream, and the leader has nothing large to send to the other follower.
    @Test func aWrongMTUInBothDirectionsIsFoundAsQuickly() throws {
        let led = try LedCluster(seed: 1)
        led.cluster.network.losesLargePackets = [1]
        led.cluster.network.missesLargePackets = [1]
        let call = led.cluster.propose(.put(PutRequest(key: [1], value: .init(repeating: 1, count: 4096))), on: 2).call
        try led.answer(call, within: .seconds(4))
        #expect(led.isApplied(call) && reasons(led) == [.cannotReplicate])
    }

    @Test(arguments: [(1, 2), (2, 1)] as [(MemberID, MemberID)])
    func oneDirectionOfOneLinkThatLosesLargePacketsIsLeft(from: MemberID, to: MemberID) throws {
        let led = try LedCluster(seed: 1)
        let (clients, start) = (Clients(led), led.cluster.now)
        led.cluster.network.narrowLinks = [VirtualNetwork.Link(from: from, to: to)]
        try clients.run(seconds: 14)
        #expect(reasons(led) == [.unreachableFollower] && led.elections == 1 && clients.areServed(from: start + .seconds(5)))
    }

    @Test func thePauseAfterASlowLinkDoesNotProlongAnOutage() throws {
        let led = try LedCluster(seed: 1)
        led.cluster.network.outboundDelay[1] = .milliseconds(300)
        try Clients(led).run(seconds: 10)
        led.cluster.network.outboundDelay = [:]
        func cutAfterReturnOfLeadership() throws -> Clients {
            try led.cluster.run(for: .seconds(2))
            try led.answer(led.cluster.call(.moveLeader(to: 1), on: try #require(led.cluster.leaders.first).id))
            let clients = Clients(led)
            setLink(1, 2, isUp: false, led)
            try clients.run(seconds: 6)
            setLink(1, 2, isUp: true, led)
            return clients
        }
        #expect(try cutAfterReturnOfLeadership().areServed(from: led.cluster.now + .seconds(-1)))
        #expect(reasons(led) == [.slowLink, .unreachableFollower])
        _ = try cutAfterReturnOfLeadership()
        #expect(reasons(led) == [.slowLink, .unreachableFollower], "an outage starts a pause for the next one")
    }

    /// A client's upload fills the leader's link. Traffic that the link carried while it was sound explains nothing.
    @Test(arguments: [false, true])
    func onlyUnusualClientTrafficExplainsASlowLink(isUsual: Bool) throws {
        let led = try LedCluster(seed: 1)
        let leader = led.cluster.member(1)
        try Clients(led).run(seconds: 20) { _ in leader.clientBytes += isUsual ? 25_000 : 0 }
        led.cluster.network.outboundDelay[1] = .milliseconds(250)
        try Clients(led).run(seconds: 12) { _ in leader.clientBytes += 25_000 }
        #expect(reasons(led) == (isUsual ? [.slowLink] : []))
    }

    @Test func aSlowLinkIsFoundRightAfterATroubleBetweenTheFollowers() throws {
        let led = try LedCluster(seed: 1)
        setLink(2, 3, isUp: false, led)
        led.cluster.network.outboundDelay[1] = .milliseconds(300)
        try Clients(led).run(seconds: 14) { if $0 == 10 { setLink(2, 3, isUp: true, led) } }
        #expect(reasons(led) == [.slowLink])
    }

    private func lose(_ percent: Int, between one: MemberID, and others: [MemberID], _ led: LedCluster) {
        for other in others {
            for link in [VirtualNetwork.Link(from: one, to: other), VirtualNetwork.Link(from: other, to: one)] {
                led.cluster.network.linkLossPercent[link] = percent
            }
        }
    }

    /// With ten writes at a time, the entries in flight could explain the late probes.
    @Test(arguments: seeds(1, long: 20), [(3, [2, 3], 1), (5, [2, 3, 4, 5], 10), (3, [2], 1)] as [(Int, [MemberID], Int)])
    func aLeaderWithLossyLinksGivesWay(seed: UInt64, trouble: (size: Int, links: [MemberID], batch: Int)) throws {
        let led = try LedCluster(trouble.size, seed: seed)
        lose(10, between: 1, and: trouble.links, led)
        try Clients(led).run(seconds: trouble.links.count == 1 ? 30 : 20, batch: trouble.batch, valueBytes: 500)
        #expect(reasons(led) == [.slowLink], "seed \(seed)")
        #expect(trouble.links.count > 1 || led.cluster.leaders.first?.id == 3, "seed \(seed)")
    }

    @Test(arguments: seeds(1, long: 20), scaled([3], long: [3, 5]))
    func aLittleLossBetweenTheFollowersDoesNotExcuseTheLeader(seed: UInt64, size: Int) throws {
        let led = try LedCluster(size, seed: seed)
        let followers = led.cluster.members.map(\.id).filter { $0 != 1 }
        lose(10, between: 1, and: followers, led)
        for from in followers {
            for to in followers where to > from { led.cluster.network.linkLossPercent[.init(from: from, to: to)] = 1 }
        }
        try Clients(led).run(seconds: 30)
        #expect(reasons(led) == [.slowLink], "seed \(seed)")
    }

    @Test(arguments: seeds(1, long: 10), scaled([3], long: [1, 3, 10]))
    func equalLossOrAFollowersLossMovesNothing(seed: UInt64, percent: Int) throws {
        for isEqual in [true, false] {
            let led = try LedCluster(seed: seed)
            lose(percent, between: 3, and: [1, 2], led)
            if isEqual { lose(percent, between: 1, and: [2], led) }
            try Clients(led).run(seconds: scaled(25, long: 60))
            #expect(reasons(led) == [], "seed \(seed)")
        }
    }

    /// The delay is 300 ms. A download explains it, or else the entries may, and the leader has to find out.
    @Test(arguments: [false, true])
    func writesGoOnWhileTheLeaderIsMeasured(hasDownload: Bool) throws {
        let led = try LedCluster(seed: 1)
        let (clients, leader) = (Clients(led), led.cluster.member(1))
        led.cluster.network.outboundDelay[1] = .milliseconds(300)
        try clients.run(seconds: 16, batch: 10, valueBytes: 2000) { _ in leader.clientBytes += hasDownload ? 250_000 : 25_000 }
        #expect(reasons(led) == (hasDownload ? [] : [.slowLink]))
        let longest = clients.writes.compactMap(\.took).max() ?? .seconds(60)
        #expect(longest <= .milliseconds(hasDownload ? 800 : 1_500))
    }

    @Test func aLinkThatFlapsCausesOneTransfer() throws {
        let led = try LedCluster(seed: 2)
        let clients = Clients(led)
        let start = led.cluster.now
        try clients.run(seconds: 45) { flap(1, tick: $0, led) }
        #expect(reasons(led) == [.slowLink] && led.elections == 1 && clients.areServed(from: start + .seconds(10)))
    }

    @Test(
        arguments: ["loss", "disks", "dead follower", "follower's link"]
            + scaled([], long: ["delay", "large packets", "stalled follower", "slow follower", "all links"]))
    func aTroubleThatNoOtherLeaderWouldCureCausesNoElection(trouble: String) throws {
        let led = try LedCluster(seed: 3)
        let network = led.cluster.network
        switch trouble {
        case "delay": network.distance = .milliseconds(150)
        case "large packets": network.losesLargePackets = [1, 2, 3]
        case "loss": network.faults.lossPercent = 10
        case "slow follower": network.outboundDelay[3] = .milliseconds(300)
        case "dead follower": try led.cluster.stop(3, .lost)
        case "stalled follower": led.cluster.member(3).diskDelay = .seconds(100)
        default: break
        }
        try Clients(led).run(seconds: 30) { tick in
            if trouble == "follower's link" { flap(3, tick: tick, led) }
            if trouble == "all links" { for member in led.cluster.members { flap(member.id, tick: tick, led) } }
            // The followers stall together, and the leader in between.
            for member in led.cluster.members where trouble == "disks" {
                member.diskDelay = .milliseconds(tick % 15 == (member.id == 1 ? 0 : 8) ? 600 : 0)
            }
        }
        #expect(led.elections == 0)
    }

    /// Member 2 has restarted during the trouble, and so takes member 3's slow round trips for normal.
    @Test func aFollowerWhoseRoundTripsAreAsSlowIsNoSuccessor() throws {
        let led = try LedCluster(seed: 3)
        try led.cluster.stop(2)
        led.cluster.network.outboundDelay[3] = .milliseconds(300)
        try led.cluster.start(2)
        try Clients(led).run(seconds: 15)
        #expect(led.elections == 0)
    }

    @Test func aLeaderThatWasAlwaysDistantStays() throws {
        let led = try LedCluster(seed: 4) { $0.network.outboundDelay[1] = .milliseconds(200) }
        try Clients(led).run(seconds: 30)
        #expect(led.elections == 0)
    }

    /// The largest entries, and overload with medium and small ones.
    @Test(arguments: [(1, 1_500_000, 350_000), (100, 1_000, 100_000), (100, 200, 70_000)] as [(Int, Int, Int)])
    func aLinkThatTheLeaderFillsCausesNoElection(clients: Int, bytes: Int, bandwidth: Int) throws {
        let led = try LedCluster(seed: 5)
        led.cluster.network.bandwidth = bandwidth
        let put = PutRequest(key: [1], value: [UInt8](repeating: 1, count: bytes))
        var calls: [UInt64] = []
        for _ in 0..<350 {
            calls.removeAll(where: led.isApplied)
            while calls.count < clients { calls.append(led.cluster.propose(.put(put), on: 1).call) }
            try led.cluster.run(for: .milliseconds(40))
        }
        #expect(led.elections == 0 && calls.allSatisfy { led.cluster.answer($0) == nil || led.isApplied($0) })
        #expect(led.cluster.counts.largeProbes > 0, "the link was never slow")
    }

    /// The quorum's link would carry 50 of these writes.
    @Test func aFollowerThatIsBehindCostsAFullLinkLittle() throws {
        let led = try LedCluster(seed: 5)
        led.cluster.network.bandwidth = 1_000_000
        led.cluster.network.linkDelay[VirtualNetwork.Link(from: 3, to: 1)] = .milliseconds(900)
        let put = PutRequest(key: [1], value: [UInt8](repeating: 1, count: 100_000))
        var calls: [UInt64] = []
        for _ in 0..<250 {
            while calls.count(where: { !led.isApplied($0) }) < 8 { calls.append(led.cluster.propose(.put(put), on: 1).call) }
            try led.cluster.run(for: .milliseconds(20))
        }
        #expect(calls.count(where: led.isApplied) >= 40)
    }

    @Test func anEntryThatTakesLongerThanTheWriteTimeoutKeepsItsStream() throws {
        let led = try LedCluster(seed: 5)
        let streams = led.cluster.counts.streams
        led.cluster.network.bandwidth = 100_000
        led.cluster.propose(.put(PutRequest(key: [1], value: [UInt8](repeating: 1, count: 1_200_000))), on: 1)
        try led.cluster.run(for: .seconds(16))
        #expect(led.cluster.members.allSatisfy { $0.published?.view.currentRevision == 2 })
        #expect(led.elections == 0 && led.cluster.counts.streams == streams)
    }

    @Test func aPartitionThatHealsCausesNoTransfer() throws {
        let led = try LedCluster(seed: 6)
        for round in 0..<8 {
            for other: MemberID in [1, 2] { setLink(other, 3, isUp: false, led) }
            try led.cluster.run(for: .milliseconds(2_500 + 330 * Int64(round)))
            for other: MemberID in [1, 2] { setLink(other, 3, isUp: true, led) }
            try Clients(led).run(seconds: 4)
        }
        #expect(led.elections == 0)
    }

    @Test func aHealthyClusterSendsNoLargeProbe() throws {
        let led = try LedCluster(seed: 7)
        try led.cluster.run(for: .seconds(5))
        let probes = led.cluster.counts.largeProbes
        try Clients(led).run(seconds: 10)
        try led.cluster.run(for: .seconds(10))
        #expect(led.cluster.counts.largeProbes == probes)
    }

    private func cluster(in zones: [MemberID: String], preferring preferred: [String]) throws -> LedCluster {
        let led = try LedCluster(seed: 8) { cluster in
            for member in cluster.members {
                member.adjustSettings = {
                    $0.zone = zones[$0.memberID] ?? ""
                    $0.leaderZones = preferred
                }
            }
        }
        for id in zones.keys.sorted() { led.cluster.call(.learnZones(zones), on: id) }
        return led
    }

    /// Member 2 is the other end of the bad link, and has never given way.
    @Test(arguments: ["cut", "narrow outwards"] + scaled([], long: ["slow", "narrow inwards"]))
    func aPreferredZoneGetsNoLeadershipWhileOneOfItsLinksIsBad(trouble: String) throws {
        let led = try cluster(in: [1: "a", 2: "b", 3: "c"], preferring: ["a", "b"])
        let (network, link) = (led.cluster.network, VirtualNetwork.Link(from: 1, to: 2))
        switch trouble {
        case "cut": setLink(1, 2, isUp: false, led)
        case "slow": network.linkDelay[link] = .milliseconds(400)
        case "narrow outwards": network.narrowLinks = [link]
        default: network.narrowLinks = [VirtualNetwork.Link(from: 2, to: 1)]
        }
        try Clients(led).run(seconds: 15)
        try led.cluster.run(for: .seconds(130))
        #expect(led.elections == 1 && led.cluster.leaders.map(\.id) == [3])
        if trouble == "cut" { setLink(1, 2, isUp: true, led) }
        (network.linkDelay, network.narrowLinks) = ([:], [])
        #expect(try led.cluster.run(within: .seconds(75)) { $0.leaders.contains { $0.id != 3 } })
    }

    @Test func aPreferredZoneGetsLeadershipBackOnlyAfterItsLinkIsRepaired() throws {
        let led = try cluster(in: [1: "a", 2: "b", 3: "b"], preferring: ["a"])
        setLink(1, 2, isUp: false, led)
        try led.cluster.run(for: .seconds(120))
        #expect(reasons(led) == [.unreachableFollower])
        setLink(1, 2, isUp: true, led)
        #expect(try led.cluster.run(within: .seconds(75)) { $0.leaders.first?.id == 1 })
    }

    /// Its successor dies at that moment, so nobody can win without it.
    @Test func aLeaderThatHasSteppedDownCampaignsAgainIfNobodyElseWins() throws {
        let led = try LedCluster(seed: 9)
        led.cluster.network.losesLargePackets = [1]
        led.cluster.propose(.put(PutRequest(key: [1], value: .init(repeating: 1, count: 4096))), on: 1)
        try #require(try led.cluster.run(within: .seconds(5)) { $0.leaders.isEmpty })
        try led.cluster.stop(2, .lost)
        led.cluster.network.losesLargePackets = []
        #expect(try led.writes(at: 3, within: .seconds(6)))
    }
}
