import Bytes
import EtcdAPI
import MVCC
import Raft
import StateMachine

/// A digest of the replicated state other than key-values, taken right after one entry was applied.
///
/// Every member takes one at each entry that publishes a member's attributes. Such an entry changes no data and etcd accepts it, so any
/// member can make all of them record their state at one index, however busy the cluster is.
public struct StateCheckpoint: Equatable, Sendable {
    /// A digest that sound members share only if they also share its basis.
    public struct Conditional: Equatable, Sendable {
        public var basis: UInt64 = 0
        public var digest: UInt64 = 0

        func matches(_ other: Conditional) -> Bool { basis != other.basis || digest == other.digest }
    }

    /// How many a member keeps for the others to query.
    static let retained = 32

    public let index: LogIndex
    public let revision: Int64
    /// The compact revision, lease ids, users, roles, the authentication switch and revision, and alarms.
    public var state: UInt64 = 0
    /// Granted TTLs. Each member raises short ones to a minimum that depends on its election timeout.
    public var leaseTTLs = Conditional()
    /// Password hashes. In clusters that began as etcd 3.4, each member chose its own salts.
    public var passwords = Conditional()

    public init(index: LogIndex, revision: Int64) {
        self.index = index
        self.revision = revision
    }

    func matches(_ other: StateCheckpoint) -> Bool {
        revision == other.revision && state == other.state && leaseTTLs.matches(other.leaseTTLs)
            && passwords.matches(other.passwords)
    }
}

extension StateCheckpoint {
    /// The version, cost and salt at the start of a bcrypt hash.
    private static let saltedPrefix = 29

    /// Digests are sums of the items' checksums, so the order of a table does not matter.
    init(of machine: StateMachine) {
        self.init(index: machine.appliedIndex, revision: machine.store.currentRevision)
        let table = machine.authentication
        state = Self.checksum("store", machine.store.compactRevision)
        state &+= Self.checksum(table.isEnabled ? "enabled" : "disabled", Int64(truncatingIfNeeded: table.revision))
        for alarm in machine.alarms.members {
            state &+= Self.checksum("alarm", Int64(truncatingIfNeeded: alarm.memberID), Int64(alarm.alarm.rawValue))
        }
        leaseTTLs.basis = UInt64(clamping: machine.leases.smallestTTL)
        machine.leases.forEachGrant { id, ttl in
            state &+= Self.checksum("lease", id)
            leaseTTLs.digest &+= Self.checksum("lease", id, ttl)
        }
        for user in table.users.values {
            state &+= Self.checksum("user", user.hasNoPassword ? 1 : 0, of: [user.name] + user.roles.sorted().map(\.bytes))
            passwords.basis &+= Self.checksum("user", of: [user.name, Array(user.password.prefix(Self.saltedPrefix))])
            passwords.digest &+= Self.checksum("user", of: [user.name, user.password])
        }
        for role in table.roles.values {
            state &+= Self.checksum("role", of: [role.name])
            for grant in role.keyPermission {
                state &+= Self.checksum("permission", Int64(grant.permType.rawValue), of: [role.name, grant.key, grant.rangeEnd])
            }
        }
    }

    private static func checksum(_ kind: StaticString, _ first: Int64 = 0, _ second: Int64 = 0, of parts: [[UInt8]] = [])
        -> UInt64
    {
        var writer = ByteWriter(capacity: 64)
        writer.append(kind)
        writer.appendBigEndian(first)
        writer.appendBigEndian(second)
        for part in parts {
            writer.appendBigEndian(Int64(part.count))
            writer.append(part)
        }
        return UInt64(writer.withBytes { CRC32C.update(0, $0) })
    }
}
