import ClusterIdentity
import Enrolment

extension PKIDirectory {
    /// Where a copy keeps the `backup.yaml` that it has replaced, for a later successor of the original.
    var formerBackupFile: String { path + "/former-backup.yaml" }

    /// The disaster may have damaged these files too, which must not prevent the recovery from it.
    func salvagedRecord() -> ClusterRecord {
        HostLayout.asOwner(of: path) { record { Progress.warn("ignoring a damaged file: \($0)") } }
    }
}
