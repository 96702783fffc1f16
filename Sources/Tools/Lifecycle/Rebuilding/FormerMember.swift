import Backup
import ClusterIdentity
import CommandLine
import Configuration
import DataFiles
import Enrolment
import LinuxHost
import Member
import OfflineMember
import Rebuild
import Records
import TLS

/// What is left of this host's earlier member: its `pki-dir`, and the data that `quorate leave` has renamed.
struct FormerMember {
    let pki: PKIDirectory?
    private(set) var record: ClusterRecord
    /// 0 if its data is gone.
    private(set) var revision: Int64 = 0

    /// nil if nothing is left.
    /// - Parameter isNewest: false for a directory that is older than the renamed data.
    init?(_ pki: PKIDirectory?, isNewest: Bool, _ plan: MemberPlan) {
        self.pki = pki
        record = pki?.salvagedRecord() ?? ClusterRecord()
        let data: RebuildReport? = isNewest ? Self.leftData(plan.file.dataDirectory) : nil
        guard pki != nil || data != nil else { return nil }
        // The data is the only source for an earlier release, and for a member with the operator's certificates.
        if let data, record.cluster == 0 || record.cluster == data.cluster {
            (record.cluster, record.member, record.members, revision) = (data.cluster, data.member, data.members, data.revision)
            record.origin = data.record?.merging(record.origin, in: data.cluster) ?? record.origin
        } else if record.members.isEmpty, let pki,
            (try? TLSPeerIdentity(certificateFile: pki.certificateFile(.peer)))?.isValid(for: plan.host) == true
        {
            record.members = [MemberRecord(id: record.member, peerURLs: [plan.peer.description])]
        }
    }

    /// A snapshot file comes without a record, and this host may have missed revocations and rotations.
    mutating func catchUp(with backups: BackupLocation?) {
        do {
            guard let backups,
                let newest = try Progress.briefly({ [record] in try BackupQueries.newest(of: record, at: backups) })
            else { throw CommandFailure("no backups were found") }
            record.revoked.formUnion(newest.record.revoked)
            record.hostKeys.merge(newest.record.hostKeys)
            record.retiredAuthorities.formUnion(newest.record.retiredAuthorities)
        } catch {
            Progress.warn(
                "if this host has missed a revocation or a rotation of the CAs, repeat it, because the backups could not be checked: \(error)"
            )
        }
    }

    private static func leftData(_ path: String) -> RebuildReport? {
        let places: [(time: String, path: String)] = OldData.copies(of: path, on: LinuxDisk()).compactMap { copy in
            if case .left(let time) = copy.data { (time, copy.path) } else { nil }
        }
        guard let directory = places.max(by: <).map({ DataDirectory($0.path) }) else { return nil }
        return try? RebuildFiles(LinuxDisk(), directory).completing(
            RebuildReport(stopped: directory, on: RehearsalDisk(on: LinuxDisk())))
    }
}
