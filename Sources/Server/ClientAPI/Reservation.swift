import Budget
import EtcdAPI
import GRPC
import HTTP

/// A charge on the account of a call's client, which lasts as long as this object.
final class Reservation {
    private let account: ClientAccount
    private let bytes: Int

    /// nil if the call has ended, or was refused because its connection is at its allowance.
    init?(_ bytes: Int, for cause: String, _ stream: GRPCStream) {
        guard let account = stream.clientAccount, stream.reserve(bytes, for: cause) else { return nil }
        self.account = account
        self.bytes = bytes
    }

    deinit { account.add(-bytes) }
}

extension GRPCStream {
    /// The connection's account, or behind a proxy that of the proxy's client.
    var clientAccount: ClientAccount? { account(of: nil, tenant: summary.user.map(KeyText.name)) }

    /// Charges the client's account. Past its allowance the call is refused instead, and the result is false.
    func reserve(_ bytes: Int, for cause: String) -> Bool {
        guard let account = clientAccount else { return false }
        guard account.charge(bytes, for: cause) else {
            refuse(.tooManyRequests)
            return false
        }
        return true
    }
}

extension ClientAccount {
    /// Adds `bytes`, or reports a refusal and returns false. Large charges leave part of the allowance to the small ones.
    func charge(_ bytes: Int, for cause: String) -> Bool {
        guard bytes > HTTP2Limits.smallBytes ? admitsLarge(bytes) : admits(bytes) else {
            report(.refused, cause: cause)
            return false
        }
        add(bytes)
        return true
    }
}
