import Member
import NIOCore
import Polling
import Synchronization

/// The way from the member thread to one event loop: answers pile up until the loop comes for them. Of published states it
/// is only told that there is a newer one, so a slow loop holds on to no views.
final class LoopMailbox: Errand {
    typealias Answer = (request: UInt64, answer: MemberAnswer)

    private struct State {
        var answers: [Answer] = []
        var hasNews = false
        var isScheduled = false
    }

    private let state = Mutex(State())
    let eventLoop: any EventLoop
    private let receive: @Sendable ([Answer], _ hasNews: Bool) -> Void
    /// Whether the loop wants every published state, because somebody watches.
    private let isWatching = Atomic(false)

    init(eventLoop: any EventLoop, receive: @escaping @Sendable ([Answer], _ hasNews: Bool) -> Void) {
        self.eventLoop = eventLoop
        self.receive = receive
    }

    func setWatching(_ watching: Bool) { isWatching.store(watching, ordering: .releasing) }

    /// From whoever has the member, after the state is visible to all.
    func deliver(_ answers: [Answer], hasPublished: Bool) {
        let wantsState = hasPublished && isWatching.load(ordering: .acquiring)
        guard !answers.isEmpty || wantsState else { return }
        let mustSchedule = state.withLock { state in
            if state.answers.isEmpty { state.answers = answers } else { state.answers += answers }
            if wantsState { state.hasNews = true }
            defer { state.isScheduled = true }
            return !state.isScheduled
        }
        guard mustSchedule else { return }
        // A lone answer is brought by the thread that has it. More are worth a wake-up: the loop's thread works beside this one then.
        if answers.count == 1, !eventLoop.inEventLoop, Errands.offer(self, .brief) { return }
        eventLoop.execute { self.open() }
    }

    func runErrand() { eventLoop.executeWithoutWaking { self.open() } }

    private func open() {
        let (answers, hasNews) = state.withLock { state in
            defer { state = State() }
            return (state.answers, state.hasNews)
        }
        receive(answers, hasNews)
    }
}
