/// Decides which thread is inside an event loop, and keeps what arrives while it is.
///
/// Two promises hold. At most one thread is inside. Whatever is posted is taken without a further event: by the thread inside, or by one that
/// the caller is told to wake.
struct LoopDoor {
    struct Mail {
        var tasks: [@Sendable () -> Void] = []
        /// What a thread had heard of when it found another inside. One entry for each socket at most.
        var events: [Poller.Token: Readiness] = [:]

        var isEmpty: Bool { tasks.isEmpty && events.isEmpty }
    }

    /// What a thread of the loop does next.
    enum Step: Equatable {
        case enter
        case poll
        /// Until ``beginErrands()`` or the end calls for it.
        case rest
        case end
    }

    /// What the one thread does that a loop can spare.
    private enum Spare {
        case absent
        case polling
        case resting
        case onErrands
    }

    /// A busy loop would wake its second thread for every event. That thread rests after it has come in vain so often since the last errand.
    static let mostCollisions = 3

    private var mail = Mail()
    private var isOccupied = false
    private var isWakeUnderWay = false
    private var spare: Spare = .absent
    private var collisions = 0
    private(set) var hasEnded = false

    /// Not before that thread exists, or the only one would be sent to rest.
    mutating func addSpareThread() { spare = .polling }

    /// Whether a thread has to be woken. Tasks for a loop that has ended are dropped.
    mutating func post(_ task: @escaping @Sendable () -> Void) -> Bool {
        guard !hasEnded else { return false }
        mail.tasks.append(task)
        return !isOccupied && needsWake()
    }

    private mutating func needsWake() -> Bool { !exchange(&isWakeUnderWay, with: true) }

    /// A thread of the loop has woken. Unless it enters, its events stay here.
    mutating func arrive(with events: some Sequence<(Poller.Token, Readiness)>) -> Step {
        guard !hasEnded else { return .end }
        isWakeUnderWay = false
        guard exchange(&isOccupied, with: true) else { return .enter }
        for (token, readiness) in events where token != .wake { mail.events[token, default: []].formUnion(readiness) }
        collisions += 1
        guard spare == .polling, collisions >= Self.mostCollisions else { return .poll }
        spare = .resting
        return .rest
    }

    /// Whether another thread may come in for one task. It does not overtake tasks that were posted.
    mutating func visit() -> Bool {
        guard !hasEnded, !isOccupied, mail.tasks.isEmpty else { return false }
        isOccupied = true
        return true
    }

    /// The thread inside asks for events too, and may have taken the one that was to wake another.
    mutating func takeMail() -> Mail? {
        isWakeUnderWay = false
        return mail.isEmpty ? nil : exchange(&mail, with: Mail())
    }

    /// False, and the thread is still inside, if there is mail.
    mutating func leaveIfIdle() -> Bool {
        isOccupied = !mail.isEmpty
        return !isOccupied
    }

    /// Whether a thread has to be woken for what is left.
    mutating func leave(unfinished: Bool) -> Bool {
        isOccupied = false
        return (unfinished || !mail.isEmpty) && needsWake()
    }

    /// The thread inside is going to be away. nil if no other would be left; else whether the other rests and has to be called.
    mutating func beginErrands() -> Bool? {
        guard spare == .polling || spare == .resting else { return nil }
        collisions = 0
        return exchange(&spare, with: .onErrands) == .resting
    }

    /// Whether the loop still runs.
    mutating func endErrands() -> Bool {
        spare = .polling
        return !hasEnded
    }

    /// Returns the last tasks.
    mutating func end() -> [@Sendable () -> Void] {
        hasEnded = true
        return exchange(&mail, with: Mail()).tasks
    }
}
