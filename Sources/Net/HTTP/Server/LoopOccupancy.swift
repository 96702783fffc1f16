import Synchronization

/// How many connections each event loop serves, by which new ones are placed.
final class LoopOccupancy: Sendable {
    private let state: Mutex<(connections: [Int], last: Int)>
    private let firstLoopShare: Int

    init(loopCount: Int, firstLoopShare: Int = 0) {
        self.firstLoopShare = firstLoopShare
        precondition(loopCount > 0, "connections need an event loop")
        state = Mutex(([Int](repeating: 0, count: loopCount), loopCount - 1))
    }

    /// The number of a loop for one more connection, which must ``leave(_:)`` it exactly once: of those with the fewest, the next in turn.
    func enter() -> Int {
        state.withLock { state in
            let (connections, last) = state
            let inTurn = (1...connections.count).map { (last + $0) % connections.count }
            state.last = connections[0] < firstLoopShare ? 0 : inTurn.min { connections[$0] < connections[$1] } ?? last
            state.connections[state.last] += 1
            return state.last
        }
    }

    func leave(_ loop: Int) { state.withLock { $0.connections[loop] -= 1 } }

    func connections(on loop: Int) -> Int { state.withLock { $0.connections[loop] } }
}
