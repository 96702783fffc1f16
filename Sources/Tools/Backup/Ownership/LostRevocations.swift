import ClusterIdentity
import CommandLine
import MemberAccess
import Records

// A host that was reverted to an image has forgotten what was revoked since. Its backups may be the only place that remembers.
extension ClusterRecord {
    /// Adds the revoked names and keys and the disabled secrets of this cluster's stored records. A clone's, at other addresses, do not count.
    func withRevocations(of stored: [StoredRecord]) -> ClusterRecord {
        var record: ClusterRecord = self
        let place = BackupSource(members: members)
        for other in stored.map(\.record) where place.placement(of: BackupSource(members: other.members)) == .same {
            record.revoked.formUnion(other.revoked)
            record.hostKeys.merge(other.hostKeys)
            record.policy?.disableKeys(as: other.policy)
        }
        return record
    }
}

extension BackupCall {
    /// Returns false if the member is not running, or runs an earlier release.
    func giveRevocations(of stored: ClusterRecord, toMemberWith local: ClusterRecord) throws(CommandFailure) -> Bool {
        guard
            stored.revoked != local.revoked || stored.policy != local.policy || stored.hostKeys.revoked != local.hostKeys.revoked
        else { return true }
        // Under systemd the socket is not in the data directory.
        let sockets: [MemberClient] = [MemberClient(dataDirectory: settings.member?.dataDirectory), MemberClient()]
        guard let socket = sockets.first(where: { (try? $0.identity().id) == MemberIdentity.text(local.member) }) else {
            return false
        }
        return try socket.send(.restore(stored))
    }
}
