import Synchronization

/// How many pages each node has. The file stores that in the node's own header, so reading a node would otherwise take two disk operations.
final class NodeLengths: Sendable {
    /// Set for a page if the next one belongs to the same node. nil until the whole tree has been walked.
    private let continued: Mutex<PageBitmap?> = Mutex(nil)

    func begin(continued pages: PageBitmap) { continued.withLock { $0 = pages } }

    func record(_ nodes: some Sequence<PageRun>) {
        continued.withLock { pages in
            for node in nodes {
                pages?.insert(PageRun(id: node.id, count: node.count - 1))
                pages?.remove(node.end - 1)
            }
        }
    }

    /// Of the node that starts at `id`; nil if lengths are unknown.
    func length(of id: PageID) -> Int? { continued.withLock { $0.map { Int($0.firstClear(from: id) - id) + 1 } } }
}
