import HeapModule

/// Sorts many elements in short steps: each batch is sorted when it is added, and the batches are merged as elements are taken.
/// A copy shares the batches.
struct SortedRuns<Element: Comparable & Sendable>: Sequence, IteratorProtocol, Sendable {
    /// The lowest element that is left of a run.
    private struct Head: Comparable {
        let element: Element
        let run: Int
        let offset: Int

        static func < (left: Head, right: Head) -> Bool { left.element < right.element }
    }

    private var runs: [[Element]] = []
    private var heads: Heap<Head> = []

    var isEmpty: Bool { heads.isEmpty }

    /// - Parameter limit: no more than this many will be taken.
    mutating func add(_ batch: [Element], limit: Int = .max) {
        let run: [Element] = Array(batch.sorted().prefix(limit))
        guard let first = run.first else { return }
        if isEmpty { runs = [] }
        heads.insert(Head(element: first, run: runs.count, offset: 0))
        runs.append(run)
    }

    /// Removes the lowest element.
    mutating func next() -> Element? {
        guard let head = heads.min else { return nil }
        let offset: Int = head.offset + 1
        if offset < runs[head.run].count {
            heads.replaceMin(with: Head(element: runs[head.run][offset], run: head.run, offset: offset))
        } else {
            heads.removeMin()
            runs[head.run] = []
        }
        return head.element
    }
}
