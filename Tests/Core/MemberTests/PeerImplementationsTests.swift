import Host
import Records
import StateMachine
import Testing

@testable import Member

@Suite struct PeerImplementationsTests {
    private let now = Instant(nanoseconds: 1_000_000_000)
    private let later = Instant(nanoseconds: 3_000_000_000)
    private let quorate = PeerVersions(server: ClusterVersion(3, 5, 30), cluster: nil, isQuorate: true)
    private let other = PeerVersions(server: ClusterVersion(3, 5, 30), cluster: nil)

    @Test func everybodyIsUnknownUntilAsked() {
        var peers = PeerImplementations(now: now)
        #expect(peers.implementation(of: 2, connection: 5) == nil)
        let question = peers.ask([2: 5, 3: 9], now: now)
        #expect(!peers.mayAsk(later) && peers.implementation(of: 2, connection: 5) == nil)
        peers.heard([2: quorate, 3: other], to: question)
        #expect(
            peers.implementation(of: 2, connection: 5) == .quorate && peers.implementation(of: 3, connection: 9) == .other
                && peers.mayAsk(later))
    }

    /// The process at the other end may be another one.
    @Test func anAnswerCountsForItsConnectionAlone() {
        var peers = PeerImplementations(now: now)
        peers.heard([2: quorate], to: peers.ask([2: 5], now: now))
        #expect(peers.implementation(of: 2, connection: nil) == nil && peers.implementation(of: 2, connection: 6) == nil)
        // Asked over the old connection, answered by whoever was there then.
        let question = peers.ask([2: 6], now: now)
        peers.heard([2: quorate], to: question)
        #expect(peers.implementation(of: 2, connection: 7) == nil && peers.implementation(of: 2, connection: 6) == .quorate)
        // Without a connection nothing tells how long the answer holds.
        peers.heard([2: quorate], to: peers.ask([:], now: now))
        #expect(peers.implementation(of: 2, connection: 6) == nil)
    }

    @Test func whoDoesNotAnswerIsUnknown() {
        var peers = PeerImplementations(now: now)
        peers.heard([2: quorate, 3: quorate], to: peers.ask([2: 1, 3: 1], now: now))
        peers.heard([3: quorate], to: peers.ask([2: 1, 3: 1], now: now))
        #expect(peers.implementation(of: 2, connection: 1) == nil && peers.implementation(of: 3, connection: 1) == .quorate)
    }

    @Test func aNewConnectionCausesNoQueryWhileOneIsUnderWay() {
        var peers = PeerImplementations(now: now)
        let question: UInt64 = peers.ask([2: 1], now: now)
        #expect(!peers.isQuestionDue(later, isSomebodyNew: true))
        peers.heard([2: quorate], to: question)
        #expect(peers.isQuestionDue(later, isSomebodyNew: true))
    }

    @Test func aLateResponseDoesNotReplaceANewerOne() {
        var peers = PeerImplementations(now: now)
        let first: UInt64 = peers.ask([2: 1], now: now)
        let second: UInt64 = peers.ask([2: 1], now: now)
        peers.heard([2: other], to: second)
        peers.heard([2: quorate], to: first)
        #expect(peers.implementation(of: 2, connection: 1) == .other && peers.mayAsk(later))
    }

    @Test func aSlowResponseCountsButNoneAfterForgetting() {
        var peers = PeerImplementations(now: now)
        let first = peers.ask([2: 1], now: now)
        let second = peers.ask([2: 1], now: now)
        peers.heard([2: quorate], to: first)
        #expect(peers.implementation(of: 2, connection: 1) == .quorate && !peers.mayAsk(later))
        peers.forget()
        peers.heard([2: quorate], to: second)
        #expect(peers.implementation(of: 2, connection: 1) == nil)
    }

    @Test func aStoppingMemberIsNotTakenForEtcd() throws {
        let stopping = try PeerVersions(decodingJSON: Array(#"{"etcdserver":"3.5.30","quorateStopping":"1"}"#.utf8))
        var peers = PeerImplementations(now: now)
        peers.heard([2: stopping, 3: other], to: peers.ask([2: 5, 3: 9], now: now))
        #expect(peers.lastSeenAsEtcd == [3] && peers.implementation(of: 2, connection: 5) == .other)
    }

    @Test func theAnswerNamesQuorate() throws {
        let theirs = try PeerVersions(decodingJSON: Array(#"{"etcdserver":"3.5.30","etcdcluster":"3.5.0"}"#.utf8))
        let ours = try PeerVersions(decodingJSON: Array(#"{"etcdserver":"3.5.30","etcdcluster":"3.5.0","quorate":"1"}"#.utf8))
        #expect(!theirs.isQuorate && ours.isQuorate && ours.server == theirs.server)
    }
}
