import Budget
import HTTP

extension GRPCStream: EvictableCall {
    /// The metadata key in which a proxy labels the connection of the call's client.
    public static var clientKey: StaticString { "quorate-client" }

    /// The account for what the application holds for this call; nil once the call is closed. The first use decides.
    ///
    /// - Parameters:
    ///   - user: gets an account that is separate from those of the connection's other users.
    ///   - tenant: the name under which a separate account is counted, if it is not the connection's.
    public func account(of user: String?, tenant: @autoclosure () -> String?) -> ClientAccount? {
        if let share { return share.account }
        guard let connection else { return nil }
        let client: String? = metadataBytes(Self.clientKey).map { String(decoding: $0.prefix(32), as: UTF8.self) }
        guard user != nil || client != nil, let shares = connection.shares else { return connection.account }
        share = shares.share(
            of: AccountShares.Holder(user: user, client: client), tenant: tenant() ?? connection.tenant, for: self)
        return share?.account
    }

    public func evict() {
        // A status would wait behind the unread output, and the call would keep its memory until then.
        if let transport, transport.queuedBytes > 0 { return transport.evict() }
        finish(
            GRPCStatus(
                .resourceExhausted, "etcdserver: this user holds too much of the server's memory (see --client-memory-bytes)"))
    }
}
