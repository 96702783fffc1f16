/// A call whose memory can be taken back by ending it.
public protocol EvictableCall: AnyObject {
    var isOpen: Bool { get }
    func evict()
}

/// Gives each user and each client of one connection an account of its own, because a proxy's connection carries the calls of many.
/// Confined to the connection's event loop.
public final class AccountShares {
    public struct Holder: Hashable {
        let user: String?
        let client: String?

        /// - Parameter client: the label that a proxy has given to the connection of its client.
        public init(user: String?, client: String?) {
            self.user = user
            self.client = client
        }
    }

    /// The account of one holder. Its calls keep it alive.
    public final class Share {
        fileprivate let consumer: Consumer
        private let holder: Holder
        private let table: AccountShares

        public var account: ClientAccount { consumer.account }

        fileprivate init(_ account: ClientAccount, of holder: Holder, in table: AccountShares) {
            consumer = Consumer(account)
            self.holder = holder
            self.table = table
            table.evictor.add(consumer)
        }

        deinit {
            table.evictor.remove(consumer)
            table.entries[holder] = nil
        }
    }

    /// An eviction ends the holder's calls, and leaves the connection open.
    fileprivate final class Consumer: MemoryConsumer {
        let account: ClientAccount
        private var calls: [any EvictableCall] = []
        /// Ended calls are removed when the list has grown to this length.
        private var purgeCount: Int = 16

        init(_ account: ClientAccount) { self.account = account }

        func add(_ call: any EvictableCall) {
            calls.append(call)
            guard calls.count >= purgeCount else { return }
            calls.removeAll { !$0.isOpen }
            purgeCount = 2 * calls.count + 16
        }

        func measure() -> Int { 0 }

        func cancelStreams(ofAtLeast bytes: Int, downTo target: Int) {}

        func disconnect() { for call in exchange(&calls, with: []) { call.evict() } }
    }

    private struct Entry { weak var share: Share? }

    private let connection: ClientAccount
    private let evictor: Evictor
    private var entries: [Holder: Entry] = [:]

    public init(of connection: ClientAccount, _ evictor: Evictor) {
        self.connection = connection
        self.evictor = evictor
    }

    /// The call must retain the result until it closes, and release it then.
    public func share(of holder: Holder, tenant: String, for call: any EvictableCall) -> Share {
        let share: Share = entries[holder]?.share ?? Share(ClientAccount(for: tenant, sharing: connection), of: holder, in: self)
        entries[holder] = Entry(share: share)
        share.consumer.add(call)
        return share
    }
}
