import Bytes
import EtcdAPI
import GRPC
import StateMachine

/// The password from which a lasting call's token came. The call may outlive its token, but not that password.
struct Login {
    /// After this code, etcd's clients log in again and resume. After Unauthenticated, they would give up.
    static let ended: GRPCStatus = GRPCStatus(.unavailable, EtcdError.invalidAuthToken.message)

    private let user: ByteText
    private let password: ByteText?

    /// - Parameter table: must have been read before the token was checked, or it could have the next password already.
    init(_ user: ByteText, in table: AuthenticationTable) { (self.user, password) = (user, table.password(of: user)) }

    /// The calls of a deleted user end for lack of permission instead.
    func hasEnded(in table: AuthenticationTable) -> Bool {
        table.isEnabled && table.password(of: user).map { $0 != password } == true
    }
}
