import Bytes
import Host
import Raft
import Records

/// `member/snap/abstaining.json`: the member may have lost records, and does not vote. It outlasts a restart, because opening the WAL
/// removes the evidence.
public struct AbstentionRecord: Equatable, Sendable {
    private static let largestFile: Int = 1 << 20

    private var hasTermAndVote: Bool
    /// The voters at the time, if the member has lost all its data.
    private var voters: [MemberRecord]

    init(emptiedAmong members: [MemberRecord]) {
        hasTermAndVote = false
        voters = members.filter { !$0.isLearner }
    }

    /// - Parameter leader: of the member's term; 0 if it is unknown.
    func doubt(leader: MemberID) -> Doubt { hasTermAndVote ? .entries(leader: leader) : .everything(voters: voters.map(\.id)) }

    /// For every report on the member.
    func text(awaiting awaited: [MemberID], members: [MemberRecord]) -> String {
        let loss: String = voters.isEmpty ? "may have lost the end of its WAL" : "has lost its data"
        let names: [String] = awaited.map { id in (members + voters).first { $0.id == id }?.label ?? MemberIdentity.text(id) }
        guard !names.isEmpty else { return "this member \(loss), and does not vote until it has caught up" }
        return "this member \(loss), and does not vote until it hears from a leader or from \(names.joined(separator: " and ")); "
            + "to go on anyway, which may lose the last writes, run quorate recover --lost \(names.joined(separator: ",")) "
            + "(without a member.yaml: --force-new-cluster) on the member with the newest data; see runbook/quorum-lost.md"
    }

    // MARK: the file

    private static func path(in directory: DataDirectory) -> String { directory.snapshotPath + "/abstaining.json" }

    /// nil if there is none. A damaged one stands for the greatest doubt.
    public static func read(_ disk: any Disk, _ directory: DataDirectory) throws(DiskError) -> AbstentionRecord? {
        guard let bytes = try disk.contents(of: path(in: directory), limit: largestFile) else { return nil }
        let json: JSON? = try? JSON(parsing: bytes)
        var record = AbstentionRecord(emptiedAmong: json?["voters"]?.list(\.member) ?? [])
        record.hasTermAndVote = json?["hasTermAndVote"]?.bool ?? false
        return record
    }

    /// A greater doubt from an earlier start is kept.
    static func add(_ doubt: Doubt, _ disk: any Disk, _ directory: DataDirectory) throws(DiskError) {
        let earlier: AbstentionRecord? = try read(disk, directory)
        var record = AbstentionRecord(emptiedAmong: earlier?.voters ?? [])
        if case .entries = doubt { record.hasTermAndVote = earlier?.hasTermAndVote ?? true }
        try record.write(disk, directory)
    }

    func write(_ disk: any Disk, _ directory: DataDirectory) throws(DiskError) {
        let json: JSON = .fields(["hasTermAndVote": .bool(hasTermAndVote), "voters": .array(voters.map(JSON.member))])
        try disk.replace(Self.path(in: directory), with: json.bytes(), in: directory.snapshotPath)
    }

    static func remove(_ disk: any Disk, _ directory: DataDirectory) throws(DiskError) {
        try disk.removeIfPresent(path(in: directory), in: directory.snapshotPath)
    }
}
