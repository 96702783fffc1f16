import Host
import Member
import Raft
import Testing

@Suite struct TurnQueueTests {
    private static let start = Instant(nanoseconds: 0)

    private static func write(_ number: UInt64) -> Inbox {
        var inbox = Inbox()
        let command = MemberCommand.propose(payload: [], id: number, afterCompaction: false)
        inbox.requests = [ClientRequest(command, reply: ReplyAddress(loop: 0, request: number))]
        return inbox
    }

    /// The member thread and two event loops. Each step is one critical section of one thread.
    private struct Threads {
        enum Loop { case idle, offered, deputy, inTurn(Inbox), leaving(tookTurn: Bool) }

        var queue = TurnQueue()
        var loops: [Loop] = [.idle, .idle]
        var sleeps = false
        /// Taken by the member thread, which may still wait for a deputy to release the member.
        var taken: Inbox?
        var holder: Int?
        var posted: UInt64 = 0
        var processed: [UInt64] = []
        var deputyTurns = 0

        var isAtRest: Bool { sleeps && loops.allSatisfy { if case .idle = $0 { true } else { false } } }

        mutating func nudge() { if queue.wakeUp() { sleeps = false } }

        mutating func stepMemberThread() {
            if let inbox = taken {
                guard holder == nil else { return }
                processed += inbox.requests.map(\.reply.request)
                taken = nil
            } else if !sleeps {
                if case .takeTurn(let inbox) = queue.next(now: start) { taken = inbox } else { sleeps = true }
            }
        }

        mutating func step(loop: Int, posts: Bool, isWilling: Bool) {
            switch exchange(&loops[loop], with: .idle) {
            case .idle:
                guard posts else { return }
                posted += 1
                if queue.addQuietly(write(posted)).isUnattended { if isWilling { loops[loop] = .offered } else { nudge() } }
            case .offered: if queue.beginDeputy() { loops[loop] = .deputy }
            case .deputy:
                let inbox = holder == nil ? queue.takeAsDeputy(at: start) { !$0.isEmpty && isWilling } : nil
                if inbox != nil { holder = loop }
                loops[loop] = inbox.map(Loop.inTurn) ?? .leaving(tookTurn: false)
            case .inTurn(let inbox):
                processed += inbox.requests.map(\.reply.request)
                deputyTurns += 1
                holder = nil
                loops[loop] = .leaving(tookTurn: true)
            case .leaving(let tookTurn):
                if queue.endDeputy() { if tookTurn && isWilling { loops[loop] = .offered } else { nudge() } }
            }
        }
    }

    @Test(arguments: 1...4 as ClosedRange<UInt64>)
    func writesAreProcessedOnceAndInOrderOnWhicheverThread(seed: UInt64) throws {
        var random = SeededRandom(seed: seed)
        var threads = Threads()
        for _ in 0..<20_000 {
            let actor = Int.random(in: 0...2, using: &random)
            if actor == 2 {
                threads.stepMemberThread()
            } else {
                let (posts, isWilling) = (Int.random(in: 0..<4, using: &random) == 0, Int.random(in: 0..<4, using: &random) > 0)
                threads.step(loop: actor, posts: posts, isWilling: isWilling)
            }
            if threads.isAtRest { try #require(threads.processed.count == threads.posted, "a write has no thread") }
        }
        #expect(threads.processed == Array(1...UInt64(threads.processed.count)))
        #expect(threads.deputyTurns > 100)
    }

    private func asleep(until wake: Instant? = nil, stopping: Bool = false) -> TurnQueue {
        var queue = TurnQueue()
        queue.turnEnded(nextWake: wake)
        if stopping { queue.stop() }
        for _ in 0..<2 { _ = queue.next(now: Self.start) }
        _ = queue.addQuietly(Self.write(1))
        return queue
    }

    @Test func timersAndStopsAreLeftToTheMemberThread() {
        let wake = Self.start + .seconds(1)
        var (early, due, stopping) = (asleep(until: wake), asleep(until: wake), asleep(stopping: true))
        #expect(early.takeAsDeputy(at: Self.start) { _ in true } != nil)
        #expect(due.takeAsDeputy(at: wake) { _ in true } == nil)
        #expect(stopping.takeAsDeputy(at: Self.start) { _ in true } == nil)
    }

    @Test func aDeputyCanOnlyShortenTheSleep() {
        var queue = asleep(until: Self.start + .seconds(2))
        let results = [3, 1, 1].map { queue.advanceWake(to: Self.start + .seconds($0)) }
        #expect(results == [false, true, false])
    }

    @Test func messagesPastTheLimitAreDropped() {
        var queue = TurnQueue()
        var arrived = Inbox()
        arrived.messages = Array(repeating: Message(kind: .heartbeat), count: 5000)
        #expect(queue.addQuietly(arrived).messagesTaken == 4096)
    }
}
