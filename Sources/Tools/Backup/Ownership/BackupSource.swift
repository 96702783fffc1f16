import Bytes
import DataFiles
import Rebuild
import Records
import Telemetry

/// Which cluster a backup was taken of. The ID is not enough: clones share it, and so do etcd clusters that began with equal settings.
struct BackupSource: Equatable {
    enum Placement {
        case same
        /// The same members at other addresses: the cluster has moved, or has been cloned.
        case elsewhere
        /// No member in common.
        case unknown
    }

    var name: String = ""
    var members: [MemberRecord] = []
    var predecessors: [UInt64] = []
    /// See ``ClusterRecord/formerMembers``.
    var formerMembers: [MemberRecord] = []
    /// The host that took the backup, and its `endpoints` setting.
    var host: String = ""
    var endpoints: String = ""
    /// Where a proxy or a member with etcd's default URLs runs, because their URLs say nothing; otherwise empty.
    var machine: String = ""
    /// See ``BackupHistory/id``.
    var history: Int64 = 0
    /// The histories that this one continued at other addresses.
    var parents: [Int64] = []
    /// The histories that were found to be another cluster's. A compaction destroys the evidence, so the result is passed on.
    var unrelated: [Int64] = []

    /// A proxy has answered in place of the members.
    var listsProxies: Bool { members.first?.id == 0 }

    func placement(of other: BackupSource) -> Placement {
        guard listsProxies == other.listsProxies else { return .unknown }
        guard machine.isEmpty || other.machine.isEmpty || machine == other.machine else { return .elsewhere }
        let pairs: [(MemberRecord, MemberRecord)] = members.flatMap { own in
            other.members.filter { $0.id == own.id }.map { (own, $0) }
        }
        guard !pairs.isEmpty else { return .unknown }
        return pairs.contains { Self.overlap($0, $1) }
            ? .same : .elsewhere
    }

    /// Of the members that this cluster has replaced, compared with those in a backup that has a predecessor's ID.
    func formerPlacement(of other: BackupSource) -> Placement { BackupSource(members: formerMembers).placement(of: other) }

    func hasAnotherName(than other: BackupSource) -> Bool { !name.isEmpty && !other.name.isEmpty && name != other.name }

    /// Who has taken the backup, and how it reached the cluster.
    var writer: String { host + " " + endpoints }

    /// Whatever the members' IDs, which a restore changes.
    func sharesAddresses(with other: BackupSource) -> Bool {
        machine == other.machine && members.contains { own in other.members.contains { Self.overlap(own, $0) } }
    }

    private static func overlap(_ one: MemberRecord, _ other: MemberRecord) -> Bool {
        overlap(one.peerURLs, other.peerURLs) && overlap(one.clientURLs, other.clientURLs)
    }

    /// Schemes are ignored, so that enabling TLS changes nothing. An empty list is not known, and matches any.
    private static func overlap(_ one: [String], _ other: [String]) -> Bool {
        one.isEmpty || other.isEmpty
            || !Set(one.map { $0.drop { $0 != ":" } }).isDisjoint(with: other.map { $0.drop { $0 != ":" } })
    }

    /// For people.
    var label: String {
        let address: String? = machine.isEmpty ? members.flatMap(\.clientURLs).min() : machine
        return [name.isEmpty ? nil : GoText.quoted(name), address.map { "at " + $0.onOneLine }].compactMap(\.self).joined(
            separator: " ")
    }
}

extension BackupSource {
    init?(_ json: JSON) {
        guard let members = json["members"]?.list(\.member), let history = json["history"]?.int64 else { return nil }
        self.init(
            name: json["name"]?.string ?? "", members: members, predecessors: json["predecessors"]?.ids ?? [],
            formerMembers: json["former_members"]?.list(\.member) ?? [], host: json["host"]?.string ?? "",
            endpoints: json["endpoints"]?.string ?? "",
            machine: json["machine"]?.string ?? "", history: history, parents: json["parents"]?.list(\.int64) ?? [],
            unrelated: json["unrelated"]?.list(\.int64) ?? [])
    }

    var json: JSON {
        .fields([
            "name": .string(name), "members": .array(members.map(JSON.member)), "predecessors": .ids(predecessors),
            "former_members": .array(formerMembers.map(JSON.member)), "host": .string(host), "endpoints": .string(endpoints),
            "machine": .string(machine), "history": .whole(history), "parents": .array(parents.map(JSON.whole)),
            "unrelated": .array(unrelated.map(JSON.whole)),
        ])
    }
}
