import ClusterIdentity
import Enrolment

extension PKIDirectory {
    /// The disaster may have damaged these files too, which must not prevent the recovery from it.
    func salvagedRecord() -> ClusterRecord {
        HostLayout.asOwner(of: path) { record { Progress.warn("ignoring a damaged file: \($0)") } }
    }
}
