import Budget

/// What the watchers and the lock and election calls of one connection hold, as a part of the connection's account.
///
/// They stay for as long as the client likes, so they get a quarter of the connection's share: well below the half at which
/// the connection would be slowed for good.
public final class WatchQuota {
    public let account: ClientAccount
    public private(set) var held = 0
    private let table: WatchQuotas

    fileprivate init(_ account: ClientAccount, _ table: WatchQuotas) {
        self.account = account
        self.table = table
    }

    deinit {
        account.add(-held)
        table.remove(account)
    }

    private var limit: Int { max(ClientAccount.grain, account.budget.connectionShare / 4) }

    /// Charges `bytes` and returns nil, or reports a refusal and returns the message for the client.
    ///
    /// - Parameter cause: What the memory is for, as in "watchers".
    public func reserve(_ bytes: Int, for cause: String) -> String? {
        guard let refusal = refusal(of: bytes, for: cause) else {
            add(bytes)
            return nil
        }
        account.report(.refused, cause: cause)
        return refusal
    }

    /// Charges growth that cannot be refused. Once the quota is far exceeded, it reports a cancellation and returns the message
    /// for the clients whose calls must end.
    public func grow(by bytes: Int, for cause: String) -> String? {
        add(bytes)
        guard bytes > 0, held > limit + limit / 2 else { return nil }
        account.report(.cancelled, cause: cause)
        return limitMessage(cause)
    }

    private func limitMessage(_ cause: String) -> String {
        "etcdserver: too many \(cause): the watchers, locks and elections of one connection may hold \(limit) bytes "
            + "(see --client-memory-bytes)"
    }

    private func refusal(of bytes: Int, for cause: String) -> String? {
        if held + bytes > limit { return limitMessage(cause) }
        guard !account.admits(bytes) else { return nil }
        return "etcdserver: no memory for \(cause): this connection may hold \(account.allowance) bytes now "
            + "(see --client-memory-bytes)"
    }

    /// Positive to charge without asking, negative to release.
    public func add(_ bytes: Int) {
        held += bytes
        account.add(bytes)
    }
}

/// Finds the quota of a connection, for one event loop. A quota lasts as long as something uses it.
public final class WatchQuotas {
    private struct Entry { weak var quota: WatchQuota? }

    private var entries: [ObjectIdentifier: Entry] = [:]

    public init() {}

    public func quota(of account: ClientAccount) -> WatchQuota {
        if let quota = entries[ObjectIdentifier(account)]?.quota { return quota }
        let quota = WatchQuota(account, self)
        entries[ObjectIdentifier(account)] = Entry(quota: quota)
        return quota
    }

    fileprivate func remove(_ account: ClientAccount) {
        entries[ObjectIdentifier(account)] = nil
        entries.shrinkIfSparse()
    }
}
