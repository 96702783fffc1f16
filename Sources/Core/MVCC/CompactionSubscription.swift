import Synchronization

/// Receives the store's last view before each compaction. Writes and a compaction past them may be published together, and a reader
/// that follows the history would otherwise never see those writes. The subscription ends when this object is released.
public final class CompactionSubscription: Sendable {
    /// A view keeps pages from being reused. Compactions beyond this many leave none until these are taken.
    private static let viewLimit = 128

    /// Of the store that is followed.
    public let generation: UInt64
    private let views = Mutex<[ReadView]>([])

    /// Follows the store of `view`.
    public init(_ view: ReadView) {
        generation = view.generation
        view.subscribers.add(self)
    }

    /// The views before the compactions that `view` shows, oldest first.
    public func take(before view: ReadView) -> [ReadView] {
        views.withLock { views in
            let due = Array(views.prefix { $0.compactRevision < view.compactRevision })
            views.removeFirst(due.count)
            return due
        }
    }

    fileprivate func receive(_ view: ReadView) { views.withLock { if $0.count < Self.viewLimit { $0.append(view) } } }
}

/// The subscriptions to one store, which are made on any thread.
final class CompactionSubscribers: Sendable {
    private struct Subscriber { weak var subscription: CompactionSubscription? }

    private let subscribers = Mutex<[Subscriber]>([])

    fileprivate func add(_ subscription: CompactionSubscription) {
        subscribers.withLock { $0 = $0.filter { $0.subscription != nil } + [Subscriber(subscription: subscription)] }
    }

    func willCompact(_ store: Store) {
        let subscriptions = subscribers.withLock { $0.compactMap(\.subscription) }
        guard !subscriptions.isEmpty else { return }
        let view = store.publish()
        for subscription in subscriptions { subscription.receive(view) }
    }
}
