import Testing

@testable import HTTP

@Suite struct LoopOccupancyTests {
    @Test func newcomersGoWhereTheFewestAre() {
        let loops = LoopOccupancy(loopCount: 3)
        #expect((0..<6).map { _ in loops.enter() } == [0, 1, 2, 0, 1, 2])
        loops.leave(1)
        loops.leave(1)
        #expect([loops.enter(), loops.enter()] == [1, 1])
        #expect((0..<3).map { loops.connections(on: $0) } == [2, 2, 2])
        #expect(loops.enter() == 2, "of equals the next in turn")
    }

    @Test func theFirstLoopTakesItsShareBeforeTheOthers() {
        let loops = LoopOccupancy(loopCount: 3, firstLoopShare: 2)
        #expect((0..<7).map { _ in loops.enter() } == [0, 0, 1, 2, 1, 2, 0])
    }
}
