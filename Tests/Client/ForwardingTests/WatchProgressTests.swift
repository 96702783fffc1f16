import EtcdAPI
import Testing

@testable import Forwarding

/// What a relay concludes from progress responses, and which of them its client receives.
@Suite struct WatchProgressTests {
    private func watching(early: Bool = false) throws -> RelayHarness {
        var harness = RelayHarness(ModelMember(revision: 10))
        harness.member.answersProgressEarly = early
        try harness.watch(0)
        try harness.pass()
        return harness
    }

    @Test func responsesThatACreationHasOvertakenDoNotCoverIt() throws {
        var harness = try watching()
        for _ in 0..<4 { try harness.askProgress() }
        try harness.watch(1, from: 1)
        harness.member.outgoing.insert(harness.member.outgoing.removeLast(), at: 0)
        try harness.pass()
        try harness.move(to: ModelMember(revision: 10))
        harness.member.deliver(limit: .max)
        try harness.pass()
        #expect(harness.revisions(1) == [1, 5, 9] && harness.progress == [10, 10, 10, 10])
    }

    @Test func aLateResponseToAForgottenRequestDoesNotCoverANewerWatcher() throws {
        var harness = try watching()
        try harness.step { $0.askProgress(&$1) }
        let late = exchange(&harness.member.outgoing, with: [])
        harness.member.revision = 11
        try harness.watch(1, from: 1)
        try harness.pass()
        try harness.step { relay, _ in _ = relay.progress.tick() }
        try harness.askProgress()
        harness.member.outgoing = late
        try harness.pass()
        #expect(harness.progress.isEmpty)
        harness.member.deliver(limit: .max)
        try harness.step { $0.progress.repeatRequest(&$1.toMember) }
        try harness.pass()
        #expect(harness.progress == [11])
    }

    @Test func aMemberThatAnswersAheadOfEventsProvesNothing() throws {
        var harness = try watching(early: true)
        harness.member.revision = 20
        for _ in 0..<3 { try harness.askProgress() }
        try harness.step { $0.intervalPassed(&$1) }
        try harness.pass()
        try harness.move(to: ModelMember(revision: 20))
        harness.member.deliver(limit: .max)
        try harness.pass()
        #expect(harness.revisions(0) == [12, 16, 20] && harness.progress == [20, 20, 20])
    }

    @Test func aQuietWatcherResumesAfterItsProgress() throws {
        var harness = RelayHarness(ModelMember(revision: 10))
        try harness.watch(9)
        try harness.pass()
        harness.member.revision = 50
        try harness.step { $0.intervalPassed(&$1) }
        try harness.pass()
        try harness.move(to: ModelMember(revision: 60, compacted: 50))
        try harness.pass()
        #expect(harness.told.count == 1)
    }

    @Test func theClientGetsOneResponseThatIsNewerThanItsRequest() throws {
        var harness = try watching()
        for _ in 0..<3 { try harness.step { $0.askProgress(&$1) } }
        harness.member.revision = 11
        try harness.askProgress()
        try harness.pass()
        #expect(harness.progress == [11])
    }

    @Test func aDroppedRequestOfTheProxyCostsTheClientNoResponse() throws {
        var harness = try watching()
        try harness.step { $0.askProgress(&$1) }
        harness.member.outgoing = []
        for revision: Int64 in [11, 14] {
            harness.member.revision = revision
            try harness.askProgress()
            try harness.pass()
        }
        #expect(harness.progress == [11, 14])
    }

    @Test func aRequestWithoutAResponseIsSentToTheNextMember() throws {
        var harness = try watching()
        try harness.askProgress()
        try harness.move(to: ModelMember(revision: 10))
        try harness.pass()
        #expect(harness.progress == [10])
    }

    @Test func aResponseIsNotOlderThanWhatTheClientHasSeenElsewhere() throws {
        var harness = try watching()
        try harness.askProgress(floor: ModelMember(revision: 11, id: 3).header)
        try harness.pass()
        harness.member.revision = 11
        try harness.step { $0.progress.repeatRequest(&$1.toMember) }
        try harness.pass()
        #expect(harness.progress == [11])
    }
}
