import Host
import Raft
import Testing

@testable import PeerTransport

/// Streams that the local member opens, and what their failures say about the peer.
extension PeerLinksTests {
    @Test func bothStreamsAreDialedAtOnce() {
        var bench = Bench()
        let effects = bench.wait(0)
        #expect(effects.count == 2)
        #expect(attempt(effects, .message)?.url == Self.urls[0])
        #expect(attempt(effects, .append)?.url == Self.urls[0])
    }

    @Test func failedDialsBackOffAndTryTheNextAddress() throws {
        var bench = Bench()
        var effects = bench.wait(0)
        var delays: [Int64] = []
        var seen: [PeerURL] = []
        for _ in 0..<6 {
            let (number, url) = try #require(attempt(effects, .message))
            seen.append(url)
            #expect(bench.fail(.message, number) == [])
            let began = bench.now
            repeat { effects = bench.wait(1) } while attempt(effects, .message) == nil
            delays.append((bench.now - began).nanoseconds / 1_000_000)
        }
        #expect(delays == [100, 200, 400, 800, 800, 800])
        #expect(seen.prefix(3) == [Self.urls[0], Self.urls[1], Self.urls[0]])
    }

    @Test func aPeerThatComesBackIsDialedSoon() throws {
        var bench = Bench()
        for _ in 0..<5 {
            let (number, _) = try #require(attempt(bench.wait(800), .message))
            _ = bench.fail(.message, number)
        }
        bench.now = bench.now + .milliseconds(50)
        _ = bench.attach(.append, 9)
        #expect(attempt(bench.wait(40), .message) == nil)
        #expect(attempt(bench.wait(60), .message) != nil)
    }

    @Test func aSilentStreamIsGivenUpAndDialedAgain() throws {
        var bench = Bench()
        let (number, _) = try #require(attempt(bench.wait(0), .message))
        #expect(bench.act { $0.dialed(.message, attempt: number, now: $1, &$2) } == [.becameActive])
        bench.now = bench.now + .milliseconds(4_000)
        bench.links.read(.message, attempt: number, now: bench.now)
        #expect(bench.wait(4_900).contains(.hangUp(.message, attempt: number, lost: "i/o timeout")) == false)
        #expect(bench.wait(200).contains(.hangUp(.message, attempt: number, lost: "i/o timeout")))
        #expect(bench.links.activeSince == nil)
        #expect(attempt(bench.wait(100), .message) != nil)
    }

    @Test(arguments: [true, false])
    func aReadTimeoutDuringAPauseIsExcusedOnce(isPeerAlive: Bool) throws {
        var bench = Bench()
        let (number, _) = try #require(attempt(bench.wait(0), .message))
        _ = bench.act { $0.dialed(.message, attempt: number, now: $1, &$2) }
        let hangUp = LinkEffect.hangUp(.message, attempt: number, lost: "i/o timeout")
        #expect(!bench.wait(20_000).contains(hangUp))
        if isPeerAlive { bench.links.read(.message, attempt: number, now: bench.now) }
        #expect(bench.wait(3_000).contains(hangUp) == !isPeerAlive)
    }

    @Test func aPostShowsThatAQuietStreamHasBroken() throws {
        var bench = Bench()
        let (number, _) = try #require(attempt(bench.wait(0), .message))
        _ = bench.act { $0.dialed(.message, attempt: number, now: $1, &$2) }
        #expect(
            bench.act { $0.receivedPost(Self.heartbeat, now: $1, &$2) } == [], "it may have been sent before the stream was up")
        _ = bench.wait(200)
        #expect(bench.act { $0.receivedPost(Self.append, now: $1, &$2) } == [])
        _ = bench.act { $0.receivedPost(Self.heartbeat, now: $1, &$2) }
        #expect(attempt(bench.wait(0), .message) != nil)
    }

    /// The kernel goes on taking the link heartbeats for a host that has lost power.
    @Test(arguments: [true, false])
    func aSilentPeerIsInactiveAlthoughItsStreamTakesWrites(hasAnswered: Bool) throws {
        var bench = Bench()
        let (number, _) = try #require(attempt(bench.wait(0), .message))
        if hasAnswered { _ = bench.act { $0.dialed(.message, attempt: number, now: $1, &$2) } }
        _ = bench.attach(.message, 1)
        _ = bench.wait(4_900)
        #expect(bench.links.activeSince != nil)
        _ = bench.wait(hasAnswered ? 200 : 2_200)
        #expect(bench.links.activeSince == nil)
        let (again, _) = try #require(attempt(bench.wait(200), .message))
        #expect(bench.act { $0.dialed(.message, attempt: again, now: $1, &$2) } == [.becameActive])
    }

    @Test func anAnswerThatDoesNotComeEndsTheAttempt() throws {
        var bench = Bench()
        let (number, _) = try #require(attempt(bench.wait(0), .append))
        #expect(bench.wait(7_000).contains(.hangUp(.append, attempt: number)))
        // Its late answer is of an attempt that is over.
        #expect(bench.act { $0.dialed(.append, attempt: number, now: $1, &$2) } == [])
    }

    @Test func aRemovedMemberIsTold() throws {
        var bench = Bench()
        let (number, _) = try #require(attempt(bench.wait(0), .message))
        #expect(bench.fail(.message, number, .removed) == [.removedFromCluster])
    }

    @Test func aStartingPeerStaysActiveOnceItHasAcceptedARequest() throws {
        var bench = Bench()
        let dials = bench.wait(0)
        let posts = bench.send(Self.heartbeat, Self.heartbeat).compactMap { effect in
            if case .post(_, let number, _) = effect { number } else { nil }
        }
        #expect(bench.act { $0.posted(posts[1], failure: nil, now: $1, &$2) } == [.becameActive])
        #expect(bench.act { $0.posted(posts[0], failure: .connection("reset"), now: $1, &$2) } == [.unreachable])
        #expect(bench.fail(.message, try #require(attempt(dials, .message)).attempt) == [])
        let second = try #require(attempt(bench.wait(1_000), .message))
        #expect(bench.fail(.message, second.attempt, .refused("error sender not found")) == [])
        let third = try #require(attempt(bench.wait(1_000), .message))
        _ = bench.fail(.message, third.attempt)
        #expect(bench.links.activeSince == nil)
    }

    @Test func onePeerIsActiveWhileAnyStreamIsUp() throws {
        var bench = Bench()
        let dials = bench.wait(0)
        let message = try #require(attempt(dials, .message)).attempt
        let append = try #require(attempt(dials, .append)).attempt
        _ = bench.act { $0.dialed(.message, attempt: message, now: $1, &$2) }
        _ = bench.act { $0.dialed(.append, attempt: append, now: $1, &$2) }
        let since = bench.links.activeSince
        #expect(bench.act { $0.readerLost(.append, attempt: append, failure: nil, now: $1, &$2) } == [])
        #expect(bench.links.activeSince == since)
        let end = bench.act { $0.readerLost(.message, attempt: message, failure: .connection("EOF"), now: $1, &$2) }
        #expect(end == [.becameInactive(reason: "failed to read stream Message: EOF")])
    }

    // MARK: A peer that exits

    /// Both dialed streams have been up for so long, and have just ended.
    private func benchAfterLoss(lasted: Int64 = 1_000) throws -> Bench {
        var bench = Bench()
        let dials = bench.wait(0)
        let numbers = try StreamKind.allCases.map { try #require(attempt(dials, $0)).attempt }
        for (kind, number) in zip(StreamKind.allCases, numbers) {
            _ = bench.act { $0.dialed(kind, attempt: number, now: $1, &$2) }
        }
        _ = bench.wait(lasted)
        for (kind, number) in zip(StreamKind.allCases, numbers) {
            _ = bench.act { $0.readerLost(kind, attempt: number, failure: nil, now: $1, &$2) }
        }
        return bench
    }

    /// Fails every dial for so long. Returns the milliseconds at which the peer was reported as down.
    private func failDials(_ bench: inout Bench, for milliseconds: Int, _ failure: (PeerURL) -> PeerFailure) -> [Int] {
        var reports: [Int] = []
        for time in 0..<milliseconds {
            for case .dial(let kind, let number, let url) in bench.wait(time == 0 ? 0 : 1) {
                if bench.fail(kind, number, failure(url)).contains(.down) { reports.append(time) }
            }
        }
        return reports
    }

    @Test func aPeerIsDownOnceEveryURLHasRefused() throws {
        var bench = try benchAfterLoss()
        let reports = failDials(&bench, for: 5_000) { _ in .connectionRefused("") }
        #expect(reports.first == 2, "the second URL is dialed after 2 ms")
        #expect(reports.allSatisfy { $0 < 500 }, "reports end")
    }

    @Test(arguments: [PeerFailure.connection("i/o timeout"), .refused("unexpected http status 503")])
    func otherFailuresAreNoEvidence(failure: PeerFailure) throws {
        var bench = try benchAfterLoss()
        #expect(failDials(&bench, for: 2_000) { $0 == Self.urls[0] ? .connectionRefused("") : failure } == [])
    }

    @Test func refusalsAreNoEvidenceBeforeTheFirstStreamOrWhileOneIsUp() throws {
        var bench = Bench()
        #expect(failDials(&bench, for: 2_000) { _ in .connectionRefused("") } == [])
        _ = bench.attach(.message, 1)
        #expect(failDials(&bench, for: 1_500) { _ in .connectionRefused("") } == [])
        #expect(bench.act { $0.writerLost(.message, stream: 1, reason: "EOF", now: $1, &$2) }.contains(.down))
    }

    @Test func aStreamThatEndsAtOnceIsNotRedialedAtOnce() throws {
        var bench = try benchAfterLoss(lasted: 1)
        #expect(bench.wait(99) == [])
        #expect(attempt(bench.wait(1), .message) != nil)
    }

    @Test func onlyProposalsThatNeverLeftAreReturned() throws {
        func proposal(_ byte: UInt8) -> Message {
            Message(kind: .proposal, to: 7, from: 1, entries: [Entry(term: 0, index: 0, data: [byte])])
        }
        var bench = Bench()
        _ = bench.attach(.message, 1)
        _ = bench.send(proposal(1))
        _ = bench.links.takeWrites(.message, limit: .max)
        _ = bench.send(proposal(2))
        #expect(bench.act { $0.writerLost(.message, stream: 1, reason: "EOF", now: $1, &$2) }.contains(.unsent([proposal(2)])))
        for (failure, isReturned) in [(PeerFailure.connectionRefused(""), true), (.connection("EOF"), false)] {
            guard case .post(_, let number, _) = bench.send(proposal(3)).first else { return #expect(Bool(false)) }
            #expect(
                bench.act { $0.posted(number, failure: failure, now: $1, &$2) }.contains(.unsent([proposal(3)])) == isReturned)
        }
    }
}
