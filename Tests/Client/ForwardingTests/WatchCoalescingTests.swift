import Bytes
import EtcdAPI
import Host
import Simulation
import Testing

@testable import Forwarding

@Suite struct WatchCoalescingTests {
    private let rig = WatchRig()

    private func pair() -> [WatchRig.Client] {
        defer { rig.settle() }
        return [rig.client(), rig.client()]
    }

    @Test func equalWatchersShareOneWatchAfterAMemberHasCreatedEach() {
        let clients = (0..<100).map { _ in rig.client() }
        rig.settle()
        #expect(rig.upstreamWatchers == 1)
        rig.settle(at: 20)
        #expect(clients.allSatisfy { $0.revisions(0) == [13, 17] && $0.told.count == 2 })
        for client in clients { client.stream.close() }
        #expect(rig.sharedStreams.isEmpty && rig.counts == (0, 0, 0))
    }

    @Test func otherCredentialsAndOptionsAreNotShared() {
        for tenant in ["a", "a", "b", "b", "c"] { rig.client(["tenant": tenant]) }
        rig.client(["tenant": "a"], watching: nil).send(.createRequest(WatchCreateRequest(key: [1], prevKv: true)))
        rig.settle()
        #expect(rig.upstreamWatchers == 4)
        #expect(rig.sharedStreams.map { $0.shared?.credentials.fields.map(\.value) } == [[[97]], [[98]]])
    }

    @Test(arguments: [(["token": "a.1"], true), (["authorization": "a.b.c"], true), ([:], false)])
    func watchersThatMightNotBeCreatedAgainAreNotShared(fields: [String: String], isQuorate: Bool) {
        let rig = WatchRig(isQuorate: isQuorate)
        for _ in 0..<3 { rig.client(fields) }
        rig.settle()
        #expect(rig.upstreamWatchers == 3 && rig.sharedStreams.isEmpty)
    }

    @Test func aCompactedStartIsReportedAlthoughTheSharedWatchIsOlder() {
        _ = pair()
        (rig.revision, rig.compacted) = (12, 12)
        let late = rig.client(watching: nil)
        late.watch(1, from: 11)
        rig.settle()
        #expect(late.told.last?.compactRevision == 12)
    }

    @Test(arguments: [Int64(0), 1])
    func quietWatchersFromThePastJoinThroughProgressRequestsThatThenEnd(writesPerSecond: Int64) {
        let clients = (0..<3).map { _ in rig.client(watching: nil) }
        // No revision has this key.
        for client in clients { client.watch(9, from: 5) }
        for _ in 0..<10 {
            rig.settle(at: rig.revision + writesPerSecond)
            rig.balancer.pass(.seconds(1))
        }
        #expect(rig.upstreamWatchers == 1 && clients.allSatisfy { $0.upstream.member.requests.count < 8 && $0.told.count == 1 })
    }

    @Test func aSlowClientFallsBackAndJoinsAgain() {
        let (slow, other) = (rig.client(), rig.client())
        rig.settle()
        slow.isSlow = true
        rig.settle(at: 20)
        #expect(rig.upstreamWatchers == 2 && rig.counts.fallbacks == 1)
        slow.isSlow = false
        rig.settle(at: 30)
        #expect(rig.upstreamWatchers == 1)
        #expect(slow.revisions(0) == [13, 17, 21, 25, 29] && slow.revisions(0) == other.revisions(0))
        #expect(slow.told.allSatisfy { $0.watchId == 0 && !$0.canceled })
    }

    @Test(arguments: [true, false])
    func quietWatchersResumeAtTheResponseThatEndedTheSharedWatch(isInFragments: Bool) throws {
        let clients = pair()
        let stream = try #require(rig.sharedStreams.first)
        for client in clients { client.upstream.member.compacted = 12 }
        (rig.compacted, stream.member.revision) = (12, 20)
        stream.member.deliver(limit: .max, pieces: isInFragments)
        if !isInFragments { stream.member.outgoing[0].events[0].kv?.value = [UInt8](repeating: 0, count: 5 << 20) }
        stream.pass()
        #expect(stream.receive == nil)
        rig.settle(at: 20)
        #expect(clients.allSatisfy { $0.revisions(0) == [13, 17] })
    }

    @Test func idsDoNotDependOnOtherClients() {
        rig.client()
        let client = rig.client(watching: nil)
        client.watch(1, id: 1)
        rig.settle()
        #expect(rig.upstreamWatchers == 1)
        for id: Int64 in [1, 0, 0, 3, -5] { client.watch(3, id: id) }
        rig.settle()
        #expect(client.told.map(\.watchId) == [1, -1, 0, 2, 3, -5])
        client.send(.cancelRequest(WatchCancelRequest(watchId: 1)))
        rig.settle(at: 14)
        #expect(client.told.filter { $0.watchId == 1 }.map(\.canceled) == [false, true])
    }

    @Test func aCancellationBeforeTheCreationIsAnswered() {
        _ = pair()
        let client = rig.client()
        client.send(.cancelRequest(WatchCancelRequest(watchId: 0)))
        rig.settle()
        #expect(client.told.last?.canceled == true)
    }

    @Test func aProgressRequestTakesQuietWatchersToOneMemberPastACompaction() {
        let (client, other) = (rig.client(watching: 9), rig.client(watching: 9))
        client.watch(2)
        rig.settle()
        rig.compacted = 20
        rig.settle(at: 20)
        client.askProgress()
        rig.settle()
        #expect(client.told.filter { $0.watchId == -1 }.map(\.header?.revision) == [20])
        #expect(!client.told.contains(where: \.canceled) && other.told.count == 1 && rig.upstreamWatchers == 3)
        for _ in 0..<130 {
            rig.balancer.pass(.seconds(1))
            rig.settle()
        }
        #expect(rig.upstreamWatchers == 2 && client.told.count { $0.watchId == -1 } == 1)
    }

    @Test func watchersMoveToASuccessor() throws {
        let clients = pair()
        let old = try #require(rig.sharedStreams.first)
        rig.settle(at: 12)
        old.shared?.memberIsLeaving()
        rig.settle()
        #expect(old.receive == nil && rig.upstreamWatchers == 1 && rig.counts.fallbacks == 0)
        rig.settle(at: 20)
        #expect(clients.allSatisfy { $0.revisions(0) == [13, 17] })
    }

    /// Members lag, clients are slow, and streams of both kinds fail: every watcher still gets each event once and in order, and no
    /// progress notification is ahead of an event or behind one.
    @Test(arguments: 0..<scaled(100, long: 300))
    func everyWatcherKeepsItsGuarantees(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        for _ in 0..<3 { rig.client(watching: nil) }
        var asked: [[(key: UInt8, start: Int64)]] = [[], [], []]
        for _ in 0..<300 {
            let index = Int.random(in: 0..<3, using: &random)
            let (client, stream) = (rig.clients[index], rig.upstreams.randomElement(using: &random))
            rig.balancer.pass(.milliseconds(50))
            switch Int.random(in: 0..<24, using: &random) {
            case 0, 1:
                guard asked[index].count < 3 else { break }
                let start = Bool.random(using: &random) ? 0 : rig.revision - Int64.random(in: -1...4, using: &random)
                asked[index].append((UInt8.random(in: 0..<2, using: &random), start))
                client.watch(asked[index].last!.key, from: start)
            case 2...4: rig.revision += Int64.random(in: 1...3, using: &random)
            case 5...10:
                stream?.member.revision = rig.revision
                stream?.member.deliver(limit: Int.random(in: 1...3, using: &random))
            case 11: client.isSlow = Int.random(in: 0..<3, using: &random) == 0
            case 12 where index == 0: client.askProgress()
            case 13: client.stream.askAllSourcesForProgress()
            case 14 where Bool.random(using: &random): stream?.shared?.end()
            case 15 where Int.random(in: 0..<3, using: &random) == 0: client.loseMember()
            case 16: if let shared = stream?.shared { shared.memberIsLeaving() } else { client.stream.memberIsLeaving() }
            default: stream?.pass(Int.random(in: 1...5, using: &random))
            }
        }
        for _ in 0..<20 {
            rig.settle()
            rig.balancer.pass(.milliseconds(100))
        }
        rig.settle()
        for (client, asked) in zip(rig.clients, asked) { check(client.told, asked, "seed \(seed)") }
    }

    private func check(_ told: [WatchResponse], _ asked: [(key: UInt8, start: Int64)], _ seed: Comment) {
        var due: [Int64: [Int64]] = [:]
        var lastEvent: Int64 = 0
        for response in told {
            let revision = response.header?.revision ?? 0
            #expect(!response.canceled, seed)
            if response.created {
                let (key, start) = asked[due.count]
                #expect(due[response.watchId] == nil, seed)
                due[response.watchId] = (1...rig.revision).filter {
                    $0 >= (start > 0 ? start : revision + 1) && $0 % ModelMember.keys == Int64(key)
                }
            } else if response.watchId == -1 {
                #expect(revision >= lastEvent && due.values.allSatisfy { $0.first ?? .max > revision }, seed)
            } else {
                let revisions = response.events.compactMap { $0.kv?.modRevision }
                #expect(!revisions.isEmpty && due[response.watchId]?.starts(with: revisions) == true, seed)
                due[response.watchId] = due[response.watchId].map { Array($0.dropFirst(revisions.count)) }
                lastEvent = max(lastEvent, revisions.last ?? 0)
            }
        }
        #expect(due.count == asked.count && due.values.allSatisfy { $0.isEmpty }, seed)
    }
}
