import ClusterIdentity
import Records

/// What ``StateSharing`` knows of its own member.
public struct SharingMember: Equatable, Sendable {
    /// The part that changes while the member runs.
    public struct View: Equatable, Sendable {
        let members: [MemberRecord]
        /// A member that is not ready may not have applied its log yet.
        let isReady: Bool
        let isLeader: Bool

        public init(members: [MemberRecord], isReady: Bool, isLeader: Bool) {
            (self.members, self.isReady, self.isLeader) = (members, isReady, isLeader)
        }
    }

    /// Keeps the record well below the 1 MiB that a file may have.
    private static let longestSetting: Int = 128 << 10

    let cluster: UInt64
    /// With the URLs of its configuration.
    let own: MemberRecord
    /// `quorate move` has changed those URLs, and the cluster may not know that yet.
    public var isMoving: Bool = false
    /// False with `--peer-auto-tls`.
    public var verifiesPeers: Bool = true
    /// Without a CA, it has no certificate for the other members' client ports.
    public var issuesCertificates: Bool = true
    /// The fingerprint of its own key; empty if the operator supplies its certificates.
    public var key: String = ""

    public init(cluster: UInt64, own: MemberRecord) { (self.cluster, self.own) = (cluster, own) }

    /// Brings a stored record up to date.
    /// - Parameter others: has nil for a member that has not responded.
    func updating(_ stored: ClusterRecord, _ view: View, _ files: SharedFiles, others: [ClusterRecord?]) -> ClusterRecord {
        var record: ClusterRecord = stored
        let members: [MemberRecord] = view.isReady ? view.members : []
        if record.cluster != cluster { record.setFormerMembers(of: [record]) }
        if !members.isEmpty || record.cluster != cluster { record.members = members }
        if !record.members.contains(where: { $0.id == own.id }) {
            record.members.append(MemberRecord(id: own.id, name: own.name, peerURLs: own.peerURLs))
        }
        (record.cluster, record.member) = (cluster, own.id)
        // A clone that has just moved must not be recorded at the original's address, even for a moment.
        if isMoving, let index = record.members.firstIndex(where: { $0.id == own.id }) {
            (record.members[index].peerURLs, record.members[index].clientURLs) = (own.peerURLs, own.clientURLs)
        }
        record.authority = files.authority ?? record.authority
        record.retiredAuthorities.formUnion(files.retiredAuthorities)
        for case let other? in others { record.merge(other) }
        if record.name.isEmpty, view.isLeader { record.name = ClusterRecord.defaultName(firstMember: own.name) }
        record.origin = (files.origin ?? record.origin)?.merging(record.origin, in: cluster).finished
        let backups: [BackupDefaults] = [files.backup ?? stored.backup] + others.compactMap { $0?.backup }
        record.backup = .best(of: backups + (others.contains(nil) ? [stored.backup] : []))
        record.settings = files.settings.filter { $0.value.utf8.count <= Self.longestSetting }
        return record
    }
}
