import Synchronization
import Testing

@testable import MVCC

private let comparisons = Atomic(0)

@Suite struct SortedRunsTests {
    private struct Counted: Comparable {
        let value: Int

        static func < (left: Self, right: Self) -> Bool {
            comparisons.add(1, ordering: .relaxed)
            return left.value < right.value
        }
    }

    @Test func takingAnElementDoesNotLookAtEveryRun() {
        var runs = SortedRuns<Counted>()
        for run in 0..<500 { runs.add((0..<10).reversed().map { Counted(value: $0 * 500 + run) }) }
        #expect(runs.map(\.value) == Array(0..<5000))
        let count = comparisons.load(ordering: .relaxed)
        #expect(count < 50 * 5000)
    }
}
