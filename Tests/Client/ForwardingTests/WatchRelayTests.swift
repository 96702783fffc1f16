import Bytes
import EtcdAPI
import Host
import Testing

@testable import Forwarding

@Suite struct WatchRelayTests {
    @Test func aWatchGoesOnWhereItWas() throws {
        var harness = RelayHarness(ModelMember(revision: 10))
        try harness.watch(1)
        try harness.pass()
        harness.member.revision = 20
        harness.member.deliver(limit: 100)
        try harness.pass()
        #expect(harness.revisions(0) == [13, 17])
        // The next member lags behind what the client has been told.
        try harness.move(to: ModelMember(revision: 15, id: 3))
        try harness.pass()
        harness.member.deliver(limit: 100)
        harness.member.revision = 30
        harness.member.deliver(limit: 100)
        try harness.pass()
        #expect(harness.revisions(0) == [13, 17, 21, 25, 29])
        #expect(harness.told.filter(\.created).count == 1)
    }

    @Test func aWatchFromNowMissesNothingThatHappenedBetweenMembers() throws {
        var harness = RelayHarness(ModelMember(revision: 10))
        try harness.watch(1)
        try harness.pass()
        try harness.move(to: ModelMember(revision: 20))
        harness.member.deliver(limit: 100)
        try harness.pass()
        #expect(harness.revisions(0) == [13, 17])
    }

    @Test func idsStayAsTheyWere() throws {
        var harness = RelayHarness(ModelMember(revision: 10))
        for key in UInt8(0)..<4 { try harness.watch(key) }
        try harness.watch(2, id: 77)
        try harness.pass()
        try harness.cancel(1)
        try harness.pass()
        try harness.move(to: ModelMember(revision: 14))
        try harness.watch(3)
        try harness.pass()
        harness.member.revision = 18
        harness.member.deliver(limit: 100)
        try harness.pass()
        #expect(harness.revisions(0) == [12, 16])
        #expect(harness.revisions(1) == [])
        #expect(harness.revisions(2) == [14, 18])
        #expect(harness.revisions(77) == [14, 18])
        // The one that the first member would have given.
        #expect(harness.revisions(4) == [15])
    }

    @Test func aCreationThatWasNotAnsweredIsAskedAgain() throws {
        var harness = RelayHarness(ModelMember(revision: 10))
        try harness.watch(1)
        try harness.watch(2)
        try harness.move(to: ModelMember(revision: 12))
        try harness.pass()
        #expect(harness.told.filter(\.created).map(\.watchId) == [0, 1])
        harness.member.revision = 14
        harness.member.deliver(limit: 100)
        try harness.pass()
        #expect(harness.revisions(0) == [13])
        #expect(harness.revisions(1) == [14])
    }

    /// As when the stream has waited for an idle proxy's probes.
    @Test func pipelinedCreationsBeforeTheFirstMemberGetDistinctIDs() throws {
        var harness = RelayHarness(ModelMember(revision: 10))
        for key in UInt8(0)..<3 { try harness.watch(key) }
        try harness.move(to: ModelMember(revision: 10))
        try harness.pass(1)
        try harness.watch(3)
        try harness.pass()
        #expect(harness.told.map(\.watchId) == [0, 1, 2, 3])
    }

    @Test func aCancellationThatWasNotAnsweredIsAnswered() throws {
        var harness = RelayHarness(ModelMember(revision: 10))
        try harness.watch(1)
        try harness.watch(2)
        try harness.pass()
        try harness.cancel(0)
        try harness.move(to: ModelMember(revision: 14))
        try harness.pass()
        #expect(harness.told.filter(\.canceled).map(\.watchId) == [0])
        #expect(harness.told.last { $0.canceled }?.header?.clusterId == 1)
        #expect(harness.member.watches.values.map(\.key) == [2])
    }

    @Test func compactedHistoryCancelsAsEtcdDoes() throws {
        var harness = RelayHarness(ModelMember(revision: 10))
        try harness.watch(1)
        try harness.pass()
        try harness.move(to: ModelMember(revision: 40, compacted: 30))
        try harness.pass()
        let last = try #require(harness.told.last)
        #expect(last.canceled && last.watchId == 0 && last.compactRevision == 30)
        #expect(harness.told.filter(\.created).count == 1)
    }

    @Test func etcdsConfirmationForACompactedWatcherReachesTheClient() throws {
        var harness = RelayHarness(ModelMember(revision: 10))
        try harness.watch(1, id: 7)
        try harness.pass()
        try harness.move(to: ModelMember(revision: 40, compacted: 30))
        try harness.pass()
        try harness.cancel(7)
        #expect(harness.member.requests.last?.requestUnion == .cancelRequest(WatchCancelRequest(watchId: 0)))
        harness.member.outgoing = [WatchResponse(header: harness.member.header, canceled: true)]
        try harness.pass()
        #expect(harness.told.filter(\.canceled).map(\.watchId) == [7, 7])
    }

    @Test func aQuietWatcherDoesNotResumeBeyondARestoredCluster() throws {
        var harness = RelayHarness(ModelMember(revision: 2))
        try harness.watch(9)
        try harness.pass()
        harness.member.revision = 20
        try harness.step { $0.intervalPassed(&$1) }
        try harness.pass()
        try harness.move(to: ModelMember(revision: 4))
        #expect(throws: WatchRelay.Problem.otherCluster) { try harness.pass() }
    }

    @Test func aRefusedCreationEndsTheWatchThatWasResumed() throws {
        var harness = RelayHarness(ModelMember(revision: 10))
        try harness.watch(1)
        try harness.watch(2)
        try harness.pass()
        try harness.move(to: ModelMember(revision: 10))
        harness.member.outgoing = [
            WatchResponse(header: harness.member.header, watchId: 0, created: true),
            WatchResponse(header: harness.member.header, watchId: -1, created: true, canceled: true, cancelReason: "no"),
        ]
        try harness.pass()
        let last = try #require(harness.told.last)
        #expect(last.canceled && !last.created && last.watchId == 1 && last.cancelReason == "no")
    }

    @Test(arguments: [(cluster: 9, member: 3, term: 3), (1, 2, 3), (1, 3, 2)] as [(UInt64, UInt64, UInt64)])
    func aWatchDoesNotResumeInAnotherOrARestoredCluster(cluster: UInt64, member: UInt64, term: UInt64) throws {
        var harness = RelayHarness(ModelMember(revision: 10))
        try harness.watch(1)
        try harness.pass()
        var restored = ModelMember(revision: 4)
        restored.identity = ResponseHeader(clusterId: cluster, memberId: member, raftTerm: term)
        try harness.move(to: restored)
        #expect(throws: WatchRelay.Problem.otherCluster) { try harness.pass() }
    }

    /// The same requests go to one member directly, and through a relay whose members come and go.
    @Test(arguments: 0..<100)
    func idsAreThoseThatOneMemberWouldGive(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var direct = ModelMember(revision: 10)
        var harness = RelayHarness(ModelMember(revision: 10))
        for _ in 0..<60 {
            let id = Int64.random(in: -3...12, using: &random)
            let request: WatchRequest.RequestUnion
            switch Int.random(in: 0..<10, using: &random) {
            case 0, 1: request = .createRequest(WatchCreateRequest(key: [1]))
            case 2, 3: request = .createRequest(WatchCreateRequest(key: [1], watchId: id))
            case 4, 5: request = .cancelRequest(WatchCancelRequest(watchId: id))
            case 6:
                // A failover confirms a cancellation ahead of earlier creations.
                if harness.relay.watchers.values.contains(where: \.isCancelling) { try harness.pass() }
                try harness.move(to: ModelMember(revision: 10))
                continue
            default:
                try harness.pass(Int.random(in: 1...3, using: &random))
                continue
            }
            direct.receive(WatchRequest(requestUnion: request))
            try harness.client(WatchRequest(requestUnion: request))
        }
        try harness.pass()
        let essence = { (response: WatchResponse) in "\(response.watchId) \(response.created) \(response.canceled)" }
        #expect(harness.told.map(essence) == direct.outgoing.map(essence), "seed \(seed)")
        #expect(harness.member.watches.count == direct.watches.count, "seed \(seed)")
    }

    @Test func aWatchFromNowBeginsAfterWhatTheClientHasSeenElsewhere() throws {
        var harness = RelayHarness(ModelMember(revision: 10))
        let create = WatchRequest(requestUnion: .createRequest(WatchCreateRequest(key: [1])))
        try harness.client(create, floor: ModelMember(revision: 13, id: 3).header)
        harness.member.revision = 20
        harness.member.deliver(limit: .max)
        try harness.pass()
        #expect(harness.told.first?.header?.revision == 13 && harness.revisions(0) == [17])
    }

    @Test func aCompactionOfWhatTheClientDoesNotNeedCancelsNothing() throws {
        var harness = RelayHarness(ModelMember(revision: 10))
        let create = WatchRequest(requestUnion: .createRequest(WatchCreateRequest(key: [1])))
        try harness.client(create, floor: ModelMember(revision: 14, id: 3).header)
        harness.member.outgoing.append(WatchResponse(header: harness.member.header, canceled: true, compactRevision: 14))
        (harness.member.revision, harness.member.compacted) = (20, 14)
        try harness.pass()
        harness.member.deliver(limit: .max)
        try harness.pass()
        #expect(!harness.told.contains(where: \.canceled) && harness.revisions(0) == [17])
    }

    @Test func watchersBeyondTheLimitsKeepTheirIDs() throws {
        var harness = RelayHarness(ModelMember(revision: 10))
        try harness.watch(0, id: 7)
        try harness.pass()
        try harness.move(to: ModelMember(revision: 10))
        let long = WatchCreateRequest(key: [1] + [UInt8](repeating: 0, count: 900_000))
        for _ in 0..<20 {
            try harness.client(WatchRequest(requestUnion: .createRequest(long)))
            try harness.pass()
        }
        harness.member.revision = 13
        harness.member.deliver(limit: .max)
        try harness.pass()
        #expect(harness.revisions(7) == [12] && harness.revisions(20) == [13])
        #expect(!harness.relay.canMove && harness.relay.keptBytes < 17 << 20)
    }

    @Test func aResponseInPiecesCannotBeTakenUpInBetween() throws {
        var harness = RelayHarness(ModelMember(revision: 10))
        try harness.watch(1, from: 1)
        try harness.pass()
        harness.member.deliver(limit: 100, pieces: true)
        try harness.pass(1)
        #expect(!harness.relay.canMove)
        try harness.pass()
        #expect(harness.relay.canMove)
        try harness.move(to: ModelMember(revision: 14))
        harness.member.deliver(limit: 100)
        try harness.pass()
        #expect(harness.revisions(0) == [1, 5, 9, 13])
    }

    @Test func aMemberThatRepeatsEventsIsNotBelieved() throws {
        var harness = RelayHarness(ModelMember(revision: 10))
        try harness.watch(1, from: 1)
        harness.member.deliver(limit: 100)
        try harness.pass()
        try harness.move(to: ModelMember(revision: 10))
        try harness.pass()
        harness.member.outgoing = [WatchResponse(watchId: 0, events: [ModelMember.event(at: 9)])]
        #expect(throws: WatchRelay.Problem.self) { try harness.pass() }
    }

    @Test func whatCannotBeReadPassesButCannotMove() throws {
        var relay = WatchRelay()
        var output = WatchRelay.Output()
        let broken: [UInt8] = [0, 0, 0, 0, 2, 0x0a, 0x7f]
        broken.withUnsafeBytes { relay.fromClient($0, &output) }
        #expect(output.toMember.array() == broken)
        #expect(!relay.canMove)
    }

    @Test func anIdAtTheEndOfAllNumbersHarmsNobody() throws {
        var harness = RelayHarness(ModelMember(revision: 10))
        try harness.watch(1, id: .max)
        try harness.pass()
        try harness.move(to: ModelMember(revision: 10))
        try harness.watch(2)
        try harness.pass()
        harness.member.revision = 14
        harness.member.deliver(limit: 10)
        try harness.pass()
        #expect(harness.revisions(.max) == [13])
        #expect(harness.told.filter { !$0.events.isEmpty }.count == 2)
    }

    /// Whatever happens between: every watch is told of every event of its key from its start on, once and in order.
    @Test(arguments: 0..<200)
    func nothingIsLostRepeatedOrReordered(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var revision: Int64 = 5
        var harness = RelayHarness(ModelMember(revision: revision))
        var asked: [(key: UInt8, start: Int64)] = []
        for _ in 0..<120 {
            switch Int.random(in: 0..<10, using: &random) {
            case 0 where asked.count < 8:
                let key = UInt8.random(in: 0..<4, using: &random)
                // Named starts only: what "from now on" means depends on the member.
                let start = Int64.random(in: 1...(revision + 3), using: &random)
                asked.append((key, start))
                try harness.watch(key, from: start, id: Int64(asked.count) * 3)
            case 1...3:
                revision += Int64.random(in: 1...5, using: &random)
                harness.member.revision = revision
            case 4, 5: harness.member.deliver(limit: Int.random(in: 1...4, using: &random))
            case 6: harness.member.notifyProgress()
            case 7:
                guard harness.relay.canMove else { break }
                let lagging = max(1, revision - Int64.random(in: 0...6, using: &random))
                try harness.move(to: ModelMember(revision: lagging, id: random.next()))
            default: try harness.pass(Int.random(in: 1...6, using: &random))
            }
        }
        harness.member.revision = revision
        harness.member.deliver(limit: .max)
        try harness.pass()
        for (index, (key, start)) in asked.enumerated() {
            let expected = (start...max(start, revision)).filter { $0 <= revision && $0 % ModelMember.keys == Int64(key) }
            let told = harness.revisions(Int64(index + 1) * 3)
            #expect(told == Array(expected), "seed \(seed), watch \(index) of key \(key) from \(start)")
        }
    }
}
