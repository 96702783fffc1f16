import EtcdAPI
import HTTP
import HTTPTestKit
import Host
import NIOCore
import NIOEmbedded
import Raft
import Records
import Testing

@testable import ClientAPI
@testable import Member

@Suite struct StallTests {
    private let port: ScriptedMember
    private let loop = EmbeddedEventLoop()
    private let link: LoopMember
    private let proposal = MemberCommand.propose(payload: [1], id: 1, afterCompaction: false)

    init() throws {
        port = try ScriptedMember()
        link = LoopMember(index: 0, port: port, eventLoop: loop, salt: 1)
    }

    @Test func aStalledMemberGetsNoMoreRequests() {
        var answers: [EtcdError?] = []
        port.stall = .milliseconds(1001)
        for command in [proposal, .readIndex, .renewLease(1)] { link.submit(command) { answers.append($0.refusal) } }
        #expect(answers.isEmpty, "answered in the middle of a burst")
        link.endBurst()
        #expect(answers == [.noLeader, .noLeader, .noLeader] && port.requests.isEmpty)
        port.stall = nil
        link.submit(proposal) { answers.append($0.refusal) }
        link.endBurst()
        #expect(answers.count == 3 && port.requests.count == 1)
    }

    @Test(arguments: ["recovers", "is replaced", "hangs"])
    func withoutOthersARequestWaits(untilTheMember outcome: String) {
        var answers: [EtcdError?] = []
        port.state.withLock { ($0.stall, $0.othersCanServe) = (.seconds(60), false) }
        link.submit(proposal) { answers.append($0.refusal) }
        link.endBurst()
        loop.advanceTime(by: .seconds(6))
        link.lookForStall(requestTimeout: .seconds(7))
        #expect(answers.isEmpty && port.requests.isEmpty)
        if outcome == "recovers" { port.stall = nil }
        port.state.withLock { $0.othersCanServe = outcome == "is replaced" }
        loop.advanceTime(by: .seconds(2))
        link.lookForStall(requestTimeout: .seconds(7))
        port.stall = nil
        loop.advanceTime(by: .seconds(1))
        #expect(answers == ["recovers": [], "is replaced": [.noLeader], "hangs": [.timeout]][outcome])
        #expect(port.requests.count == (outcome == "recovers" ? 1 : 0))
    }

    @Test func aRenewalIsQueuedBeforeTheMemberResumes() {
        port.state.withLock { ($0.stall, $0.othersCanServe) = (.seconds(2), false) }
        link.submit(.renewLease(1)) { _ in }
        link.endBurst()
        #expect(port.requests.count == 1)
    }

    @Test func othersNeedALeaderAndAQuorum() {
        func canServe(
            voters: UInt64 = 3, connected: UInt64 = 2, silence: Int64 = 100, stall: Int64 = 3_000, term: UInt64 = 2,
            commit: UInt64 = 0
        ) -> Bool {
            var (status, contact, message) = (port.published.status, LeaderContact(), Raft.Message(kind: .append, to: 7))
            status.membership.members = (7..<7 + voters).map { MemberRecord(id: $0) }
            (message.term, message.commit) = (term, commit)
            let heard = Instant(nanoseconds: 0)
            contact.record(message, now: heard)
            return contact.othersCanServe(
                status, stall: .milliseconds(stall), electionTimeout: .seconds(1), now: heard + .milliseconds(silence)
            ) { $0 <= 7 + connected }
        }
        #expect(
            canServe() && canServe(voters: 5, connected: 3) && canServe(stall: 1_100, term: 3)
                && canServe(stall: 1_100, commit: 6))
        #expect(
            !canServe(stall: 2_000) && !canServe(silence: 600) && !canServe(connected: 1) && !canServe(voters: 2, connected: 1))
    }

    /// The stall begins at 10 s. Each append is a time in milliseconds, with its last entry and the leader's commit index.
    private func canServe(after appends: [(Int64, LogIndex, LogIndex)], at now: Int64, isComputing: Bool = false) -> Bool {
        let start = Instant(nanoseconds: 0)
        var (status, contact) = (port.published.status, LeaderContact())
        status.membership.members = (7..<10 as Range<UInt64>).map { MemberRecord(id: $0) }
        for (time, last, commit) in appends {
            let entry = Entry(term: 2, index: last, data: [])
            contact.record(
                Raft.Message(kind: .append, to: 7, term: 2, entries: [entry], commit: commit), now: start + .milliseconds(time))
        }
        contact.record(Raft.Message(kind: .heartbeat, to: 7, term: 2), now: start + .milliseconds(now))
        return contact.othersCanServe(
            status, stall: .milliseconds(now - 10_000), isComputing: isComputing, electionTimeout: .seconds(1),
            now: start + .milliseconds(now)
        ) { _ in true }
    }

    @Test func othersThatCommitAsSlowlyCannotServeInstead() {
        #expect(!canServe(after: [(9_999, 6, 5), (11_200, 7, 6)], at: 11_300))
        #expect(!canServe(after: [(9_999, 6, 5)], at: 12_400), "the leader has passed its quorum check")
        #expect(!canServe(after: [(9_990, 6, 5), (10_001, 7, 6)], at: 11_100), "they stalled one entry later")
        #expect(canServe(after: [(9_999, 6, 5), (10_005, 6, 6)], at: 11_100))
        #expect(canServe(after: [(9_999, 6, 5), (10_005, 7, 6), (10_010, 8, 7)], at: 11_100), "its window is full")
        #expect(canServe(after: [(2_000, 5, 4), (5_000, 5, 5)], at: 12_400), "the slow commit is over")
    }

    @Test func aMemberThatAppliesALargeRequestRefusesNothing() {
        #expect(!canServe(after: [(10_500, 6, 5), (10_505, 6, 6)], at: 11_100, isComputing: true))
    }

    @Test func whatItHasTakenIsAnsweredInTime() {
        var answers: [String] = []
        link.submit(proposal) { answers.append("write \($0.refusal.map { "\($0)" } ?? "done")") }
        link.submit(.readIndex) { answers.append("read \($0.refusal.map { "\($0)" } ?? "done")") }
        link.endBurst()
        link.lookForStall(requestTimeout: .seconds(7))
        #expect(answers.isEmpty)
        port.stall = .milliseconds(1001)
        link.lookForStall(requestTimeout: .seconds(7))
        #expect(answers == ["read noLeader"])
        port.stall = .milliseconds(7001)
        link.lookForStall(requestTimeout: .seconds(7))
        #expect(answers == ["read noLeader", "write timeout"])
        // The disk has answered after all: the client has gone.
        link.deliver(port.requests.map { ($0.reply.request, .done) })
        #expect(answers.count == 2)
    }

    @Test(arguments: [("/health", #""reason":""#), ("/readyz", "linearizable_read failed: ")], [false, true])
    func aHealthCheckInFlightNamesTheCause(page: (target: String, label: String), hasLostDirectory: Bool) throws {
        port.state.withLock { state in
            var status = state.published.status
            status.isOnlyVoter = false
            state.published = Published(view: state.published.view, status: status)
        }
        let connection = try TestConnection { loop in
            let router = HealthRouter(.of(port), member: link, listener: .client)
            return ServerApplication(http2: StartingPages.application(loop).http2, http1: router)
        }
        connection.send(Array("GET \(page.target) HTTP/1.1\r\nhost: x\r\n\r\n".utf8))
        #expect(port.requests.count == 1)
        port.state.withLock { ($0.stall, $0.hasLostDirectory) = (.seconds(2), hasLostDirectory) }
        link.lookForStall(requestTimeout: .seconds(7))
        connection.channel.embeddedEventLoop.run()
        let cause = hasLostDirectory ? StatusResponse.lostDirectoryPrefix : StatusResponse.stalledPrefix
        let response = String(decoding: connection.takeOutput(), as: UTF8.self)
        #expect(response.contains(page.label + cause), "\(response)")
    }
}
