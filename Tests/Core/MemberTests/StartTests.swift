import EtcdAPI
import Host
import Raft
import Records
import StoredCluster
import Testing
import WAL

@testable import MVCC
@testable import Member

@Suite struct StartTests {
    @Test(arguments: ["/data/member/wal", "/data/member/snap"])
    func oldSegmentsAreReadOnlyIfTheNewestSnapshotIsUnusable(damaged: String) throws {
        let bench = Bench()
        (bench.segmentSize, bench.settings.snapshotCount, bench.settings.maximumSegments) = (16_000, 20, 100)
        try bench.start()
        for number in 0..<70 { _ = try bench.propose([put("k\(number)", String(repeating: "v", count: 2_000))]) }
        try bench.run(to: bench.now + .seconds(1))
        var random = SeededRandom(seed: 1)
        bench.crash(.kept, &random)
        let names = try bench.disk.list(damaged)
        let name = try #require(names.first { $0.hasSuffix(".wal") } ?? names.last { $0.hasSuffix(".snap") })
        bench.disk.setContents("\(damaged)/\(name)", Array(repeating: 7, count: 100))
        try bench.start()
        #expect(bench.published.status.keyCount == 70)
    }

    @Test func aloneItBecomesLeaderAndTellsTheClusterWhoItIs() throws {
        let bench = Bench()
        try bench.start()
        let status = bench.published.status
        #expect(bench.notices == [.created])
        #expect(status.leader == 7 && status.isOnlyVoter && status.readsAreLinearizable)
        try bench.run(to: bench.now + .seconds(1))
        let member = try #require(bench.published.status.membership.members.first)
        #expect(member.name == "m" && member.clientURLs == ["http://127.0.0.1:2379"])
        #expect(member.peerURLs == ["http://127.0.0.1:2380"])
        #expect(bench.published.status.membership.clusterVersion == ClusterVersion(3, 6))
    }

    /// A disk that is not mounted: a new log would begin at entries that the page file takes for done.
    @Test func withoutItsLogAMemberWithDataDoesNotStart() throws {
        let bench = Bench()
        try bench.start()
        _ = try bench.propose([put("a", "1")])
        try bench.run(to: bench.now + .seconds(1))
        var random = SeededRandom(seed: 2)
        bench.crash(.kept, &random)
        try bench.disk.removeTree("/data/member/wal")
        do {
            try bench.open()
            Issue.record("it started")
        } catch {
            #expect("\(error)".contains("there is no WAL in /data/member/wal"))
        }
    }

    /// Its first start was cut short, and the next one names members as if there were no cluster yet.
    @Test func whoWasToJoinFoundsNothing() throws {
        let bench = Bench()
        bench.foundedCluster = 10
        try bench.open()
        try bench.run(to: bench.now + .seconds(20))
        #expect(bench.published.status.leader == 0 && bench.published.status.membership.members.isEmpty)
    }

    /// As etcd 3.6 does it: version and page file first, then the program.
    @Test func aDowngradeIsFollowedByThePageFileAndEndsWithTheLowerRelease() throws {
        let bench = Bench()
        bench.settings.behavesAs = ClusterVersion(3, 6)
        try bench.start()
        try bench.run(to: bench.now + .seconds(1))
        #expect(try storageVersion(bench) == "3.6.0")
        _ = try bench.propose([.downgradeInfoSet(DowngradeInfoSetRequest(enabled: true, ver: "3.5.0"))])
        try bench.run(to: bench.now + .seconds(1))
        #expect(bench.published.status.membership.clusterVersion == ClusterVersion(3, 5))
        #expect(try storageVersion(bench) == nil)
        #expect(bench.published.status.membership.downgrade?.isEnabled == true)
        bench.settings.behavesAs = ClusterVersion(3, 5)
        var random = SeededRandom(seed: 5)
        bench.crash(.kept, &random)
        try bench.start()
        try bench.run(to: bench.now + .seconds(1))
        #expect(bench.published.status.membership.clusterVersion == ClusterVersion(3, 5))
        #expect(bench.published.status.membership.downgrade?.isEnabled == false)
    }

    /// A release of the lower version cannot read the entry that raised it, so its log begins after that: etcd 3.6 ends at 3.7's. A stop
    /// that follows at once, and a crash before the snapshot, change nothing.
    @Test(arguments: [(7, 6), (6, 5)], ["later", "at once", "after a crash"])
    func whereTheClustersVersionFellASnapshotFollows(versions: (Int, Int), stops: String) throws {
        let (high, low) = versions
        let bench = Bench()
        bench.settings.behavesAs = ClusterVersion(3, high)
        try bench.start()
        try bench.run(to: bench.now + .seconds(1))
        #expect(bench.published.status.membership.clusterVersion == ClusterVersion(3, high) && !hasSnapshot(bench))
        if stops == "after a crash" { bench.commitsInline = false }
        _ = try bench.propose([.downgradeInfoSet(DowngradeInfoSetRequest(enabled: true, ver: "3.\(low).0"))])
        try bench.run(until: { $0.membership.clusterVersion == ClusterVersion(3, low) }, within: .seconds(5))
        switch stops {
        case "at once":
            bench.member.prepareToStop(now: bench.now)
            while try !bench.turnOutput([]).isReadyToStop { bench.advance(.milliseconds(1)) }
        case "after a crash":
            #expect(!hasSnapshot(bench))
            var random = SeededRandom(seed: 6)
            bench.crash(.kept, &random)
            bench.commitsInline = true
            try bench.start()
            try bench.run(to: bench.now + .seconds(1))
        default: try bench.run(to: bench.now + .seconds(1))
        }
        #expect(hasSnapshot(bench))
        try bench.member.close()
        let markers = try WriteAheadLog.snapshotMarkers(bench.disk, "/data/member/wal")
        let newest = try SnapshotDirectory(bench.disk, path: "/data/member/snap").loadNewest(matching: markers)
        let snapshot = try #require(newest.snapshot)
        #expect(try MembershipRecord(decodingV2Store: snapshot.data).clusterVersion == ClusterVersion(3, low))
        let marker = SnapshotMarker(index: snapshot.index, term: snapshot.term, confState: snapshot.confState)
        var log = try WriteAheadLog.open(bench.disk, "/data/member/wal", from: marker, options: .init())
        for entry in log.takeReplay()?.entries ?? [] where !entry.data.isEmpty {
            guard case .clusterVersionSet(let set) = try? InternalRaftRequest(decoding: entry.data).request else { continue }
            #expect(set.ver == "3.\(low).0")
        }
    }

    private func hasSnapshot(_ bench: Bench) -> Bool {
        bench.events.contains { if case .snapshotSaved = $0 { true } else { false } }
    }

    /// Where the old release does not write it, only the first start of a member shows that it has something to answer from.
    @Test func whoHasPublishedItselfOnceHasJoinedForGood() throws {
        let bench = Bench()
        try bench.open()
        #expect(!bench.published.status.hasJoined)
        try bench.run(until: { $0.isReady && $0.role == .leader }, within: .seconds(10))
        #expect(bench.published.status.hasJoined)
        try bench.run(to: bench.now + .seconds(1))
        var random = SeededRandom(seed: 7)
        bench.crash(.lost, &random)
        try bench.open()
        #expect(bench.published.status.hasJoined && !bench.published.status.isReady)
    }

    /// Some releases of etcd 3.5 leave it in the page file, and only there.
    @Test func theMarkOfALearnerGoesWhenAPromotedMemberPublishesItself() throws {
        let bench = Bench()
        try bench.start()
        try bench.run(to: bench.now + .seconds(1))
        var marked = try #require(bench.published.status.membership.members.first)
        marked.isLearner = true
        bench.member.machine.store.put(.members, key: Array("7".utf8), value: marked.json)
        _ = try bench.propose([put("a", "1")])
        try bench.run(to: bench.now + .seconds(1))
        #expect(try SmallBuckets.members(try bench.committer.file.beginRead()).map(\.isLearner) == [true])
        var random = SeededRandom(seed: 8)
        bench.crash(.kept, &random)
        try bench.start()
        try bench.run(to: bench.now + .seconds(1))
        #expect(try SmallBuckets.members(try bench.committer.file.beginRead()).map(\.isLearner) == [false])
    }

    @Test func aLowerLearnerLimitDoesNotUndoAnAddition() throws {
        let bench = Bench()
        bench.settings.learnerLimit = 2
        try bench.start()
        for id in [8, 9, 10] as [UInt64] {
            _ = try bench.answer(
                to: .changeMembership(.add(MemberRecord(id: id, peerURLs: ["http://m\(id):2380"], isLearner: true))))
        }
        try bench.run(to: bench.now + .seconds(1))
        var random = SeededRandom(seed: 8)
        bench.crash(.kept, &random)
        bench.settings.learnerLimit = 1
        try bench.open()
        try bench.run(to: bench.now + .seconds(3))
        #expect(bench.published.status.membership.members.map(\.id) == [7, 8, 9])
        #expect(try SmallBuckets.members(try bench.committer.file.beginRead()).map(\.id).sorted() == [7, 8, 9])
    }

    private func storageVersion(_ bench: Bench) throws -> String? {
        let pages = try bench.committer.file.beginRead()
        let value = try pages.bucket(Array("meta".utf8))?.value(Array("storageVersion".utf8)).map { [UInt8]($0) }
        return value.map { String(decoding: $0, as: UTF8.self) }
    }

    @Test func putsAreAppliedInOrderAndAnsweredInTheTurnThatPublishesThem() throws {
        let bench = Bench()
        try bench.start()
        let answers = try bench.propose((0..<20).map { put("k\($0 % 4)", "v\($0)") })
        for (offset, answer) in answers.enumerated() {
            let response = try PutResponse(decoding: try #require(answer?.response))
            #expect(response.header?.revision == Int64(offset + 2))
            #expect(response.header?.memberId == 7 && response.header?.clusterId == 9)
        }
        #expect(bench.published.view.currentRevision == 21)
        let stored = try #require(try bench.value("k3"))
        #expect(stored.version == 5 && stored.createRevision == 5 && stored.modRevision == 21)
        #expect(stored.value == Array("v19".utf8))
    }

    @Test func readIndexIsAnsweredByALeader() throws {
        let bench = Bench()
        try bench.start()
        #expect(try isDone(bench.answer(to: .readIndex)))
    }

    @Test func commitPagesIsAnsweredOnlyOnceThePageFileHoldsEverything() throws {
        let bench = Bench()
        try bench.start()
        try bench.run(to: bench.now + .seconds(1))
        bench.commitsInline = false
        _ = try bench.propose([put("a", "1")])
        #expect(try !isDone(bench.answer(to: .commitPages)))
        let before = bench.answers.count
        try bench.commitPages()
        #expect(bench.answers.count == before)
        try bench.turn()
        #expect(bench.answers.count == before + 1)
        let pages = try bench.committer.file.beginRead()
        let restored = try Store.restore(from: pages) { _ in }.store
        #expect(restored.currentRevision == 2)
    }
}
