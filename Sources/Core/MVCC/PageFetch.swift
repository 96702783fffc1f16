/// The disk reads that a thread needs, but must not wait for. Another thread runs them, and the first then finds the pages cached.
public struct PageFetch: Sendable {
    public enum Target: Sendable {
        case values([Revision])
        /// The next batch of changes.
        case history(from: Revision)
    }

    /// The most values in one batch.
    public static let valueLimit: Int = 256

    private let view: ReadView
    private let target: Target

    public init(_ target: Target, in view: ReadView) {
        self.view = view
        self.target = target
    }

    public var readsHistory: Bool { if case .history = target { true } else { false } }

    public func run() throws(StoreError) {
        var pages: PageValues = try PageValues(view.pages)
        switch target {
        case .values(let revisions): try pages.fetch(revisions)
        case .history(let start): _ = try pages.forEach(from: start, before: nil, prefetches: true) { _, _, _ in false }
        }
    }
}
