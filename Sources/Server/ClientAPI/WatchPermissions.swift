import Bytes
import StateMachine

/// Finds the watch streams whose permissions have to be checked again after a change of users or roles. Streams are known by number.
struct WatchPermissions {
    /// All watchers are permitted by this table. It is nil while authentication is off, or nobody watches.
    private var checked: AuthenticationTable?
    private var streamsByUser: [ByteText: Set<UInt64>] = [:]

    enum Suspects: Equatable {
        case all
        /// In ascending order.
        case streams([UInt64])
    }

    mutating func add(_ stream: UInt64, of user: ByteText) { streamsByUser[user, default: []].insert(stream) }

    mutating func remove(_ stream: UInt64, of user: ByteText) {
        streamsByUser[user]?.remove(stream)
        if streamsByUser[user]?.isEmpty == true { streamsByUser[user] = nil }
    }

    /// Releases the table once the last stream has closed.
    mutating func reset() { checked = nil }

    /// Returns the streams that may have watchers which `table` does not permit, or whose password has changed. The caller must check these.
    ///
    /// A table that permits a new watcher must be adopted first. Otherwise a grant and its revocation could cancel out unseen.
    mutating func adopt(_ table: AuthenticationTable) -> Suspects {
        guard table.isEnabled else {
            checked = nil
            return .streams([])
        }
        guard table.revision != checked?.revision else { return .streams([]) }
        guard let earlier = exchange(&checked, with: table) else { return .all }
        let changed: [ByteText: Set<UInt64>] = streamsByUser.filter { user, _ in
            !table.permitsAllReads(of: user, in: earlier) || table.password(of: user) != earlier.password(of: user)
        }
        return .streams(changed.flatMap(\.value).sorted())
    }
}
