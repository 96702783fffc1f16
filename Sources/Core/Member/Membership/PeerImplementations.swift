import Host
import Raft
import Records

/// Which of the other members named themselves Quorate when they were asked for their version. An answer counts for as long as the
/// connection lasts on which it was asked for: a member may come back under its id as etcd, over the directory it had before.
struct PeerImplementations {
    enum Implementation { case quorate, other }

    private struct Answer {
        let implementation: Implementation
        let connection: UInt64
    }

    /// Between two looks at the versions that the members run (etcd's `monitorVersionInterval`).
    private static let interval = Instant.Span.seconds(4)
    /// Between two questions because of a new connection.
    private static let pause = Instant.Span.milliseconds(300)
    private static let mostOutstanding: Int = 8

    private var answers: [MemberID: Answer] = [:]
    /// Members whose last response was not Quorate's, whatever has happened since.
    private(set) var lastSeenAsEtcd: Set<MemberID> = []
    private var lastQuestion: UInt64 = 0
    /// The questions whose answers would count, oldest first, and over which connections each was put.
    private var asked: [(question: UInt64, connections: [MemberID: UInt64])] = []
    /// When everybody is to be asked again.
    private(set) var nextQuestion: Instant
    /// Nobody is asked before.
    private var pauseEnd = Instant(nanoseconds: 0)

    init(now: Instant) { nextQuestion = now }

    func isQuestionDue(_ now: Instant, isSomebodyNew: Bool) -> Bool {
        now >= nextQuestion || isSomebodyNew && mayAsk(now)
    }

    /// Nobody is being asked, nor was a moment ago.
    func mayAsk(_ now: Instant) -> Bool { asked.isEmpty && now >= pauseEnd }

    /// The number of a new question. Answers to those before it still count, because distant members may always respond later.
    mutating func ask(_ connections: [MemberID: UInt64], now: Instant) -> UInt64 {
        lastQuestion += 1
        asked.append((question: lastQuestion, connections: connections))
        if asked.count > Self.mostOutstanding { asked.removeFirst() }
        nextQuestion = now + PeerImplementations.interval
        pauseEnd = now + PeerImplementations.pause
        return lastQuestion
    }

    /// - Parameter heard: what those said that answered; the others are unknown from here on.
    mutating func heard(_ heard: [MemberID: PeerVersions], to question: UInt64) {
        for (member, versions) in heard {
            if versions.isQuorate || versions.isStopping { lastSeenAsEtcd.remove(member) } else { lastSeenAsEtcd.insert(member) }
        }
        guard let position = asked.firstIndex(where: { $0.question == question }) else { return }
        let connections: [MemberID: UInt64] = asked[position].connections
        asked.removeFirst(position + 1)
        answers = [:]
        for (member, versions) in heard {
            guard let connection = connections[member] else { continue }
            answers[member] = Answer(implementation: versions.isQuorate ? .quorate : .other, connection: connection)
        }
    }

    /// nil while it is unknown: not asked yet over the present connection, or not connected.
    func implementation(of member: MemberID, connection: UInt64?) -> Implementation? {
        guard let connection, let answer = answers[member], answer.connection == connection else { return nil }
        return answer.implementation
    }

    mutating func forget() {
        answers = [:]
        asked = []
        pauseEnd = Instant(nanoseconds: 0)
    }

    /// A new leader asks everybody.
    mutating func askAll(at time: Instant) { nextQuestion = time }
}
