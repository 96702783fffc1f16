import Synchronization

/// What all connections of one user, certificate or host hold of a ``MemoryBudget``.
final class TenantAccount: Sendable {
    let name: String
    let held: Atomic<Int> = Atomic(0)

    init(_ name: String) { self.name = name }
}

/// The tenants of one budget. A tenant is heavy while it holds more than a quarter of it, which takes several connections.
final class TenantAccounts: Sendable {
    private let heavyBytes: Int
    private let accounts: Mutex<[String: (account: TenantAccount, connections: Int)]> = Mutex([:])
    private let count: Atomic<Int> = Atomic(0)
    private let heavyCount: Atomic<Int> = Atomic(0)

    init(total: Int) { heavyBytes = total / 4 }

    /// Some tenants are heavy, and others are not.
    var areUneven: Bool {
        let heavy: Int = heavyCount.load(ordering: .relaxed)
        return heavy > 0 && heavy < count.load(ordering: .relaxed)
    }

    func isHeavy(_ account: TenantAccount) -> Bool { account.held.load(ordering: .relaxed) > heavyBytes }

    func add(_ bytes: Int, to account: TenantAccount) {
        let (before, after): (Int, Int) = account.held.wrappingAdd(bytes, ordering: .relaxed)
        guard (before > heavyBytes) != (after > heavyBytes) else { return }
        heavyCount.wrappingAdd(after > heavyBytes ? 1 : -1, ordering: .relaxed)
    }

    /// Must be followed by ``leave(_:holding:)``.
    func join(_ name: String, holding bytes: Int) -> TenantAccount {
        let account: TenantAccount = accounts.withLock { accounts in
            let entry: (account: TenantAccount, connections: Int) = accounts[name] ?? (TenantAccount(name), 0)
            accounts[name] = (entry.account, entry.connections + 1)
            count.store(accounts.count, ordering: .relaxed)
            return entry.account
        }
        add(bytes, to: account)
        return account
    }

    func leave(_ account: TenantAccount, holding bytes: Int) {
        add(-bytes, to: account)
        accounts.withLock { accounts in
            accounts[account.name]?.connections -= 1
            if accounts[account.name]?.connections == 0 { accounts[account.name] = nil }
            count.store(accounts.count, ordering: .relaxed)
        }
    }
}
