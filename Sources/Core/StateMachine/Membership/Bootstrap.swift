import Bytes
import Raft
import Records

/// One member as `--initial-cluster` names it.
public struct NamedMember: Equatable, Sendable {
    public let name: String
    /// Sorted.
    public let peerURLs: [String]

    public init(name: String, peerURLs: [String]) {
        self.name = name
        self.peerURLs = peerURLs.sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
    }
}

/// A cluster that is there already, as one of its members tells it (`GET /members` on a peer port).
public struct RunningCluster: Equatable, Sendable {
    public let id: UInt64
    /// In rising order of ids.
    public let members: [MemberRecord]

    public init(id: UInt64, members: [MemberRecord]) {
        self.id = id
        self.members = members.sorted { $0.id < $1.id }
    }

    /// - Parameter header: the answer's `X-Etcd-Cluster-ID`.
    public init(decodingJSON bytes: [UInt8], header: String?) throws(DecodeError) {
        guard let header, let id = MemberIdentity.parse(header) else { throw .invalid("no cluster ID in the response header") }
        self.init(id: id, members: try MemberRecord.list(decodingJSON: bytes))
    }
}

/// Why a member cannot found or join its cluster, in etcd's words where it has some.
public enum BootstrapRefusal: Error, Equatable, Sendable, CustomStringConvertible {
    case alreadyBootstrapped(MemberID)
    case noAnswer
    case noVersion
    case countDiffers(RunningCluster)
    case noMatch(MemberRecord, RunningCluster)
    /// Written differently, several URLs lead to the same addresses on this host, so that nobody can tell whose is whose.
    case ambiguous(MemberRecord, [NamedMember])
    /// At this member's URLs a member of the cluster answers already.
    case alreadyRunning(MemberRecord, known: MemberRecord)
    /// The cluster knows the member at these URLs by another name.
    case otherName(MemberRecord, known: MemberRecord)
    case incompatible(String)

    public var description: String {
        switch self {
        case .alreadyBootstrapped(let id):
            "member \(MemberIdentity.text(id)) has already been bootstrapped: "
                + "if its data is lost, start it with --initial-cluster-state existing, and it catches up before it votes"
        case .noAnswer: "cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs"
        case .noVersion: "incompatible with current running cluster: no member returned the cluster version"
        case .countDiffers(let cluster): "error validating peerURLs \(cluster.text): member count is unequal"
        case .noMatch(let member, let cluster):
            "error validating peerURLs \(cluster.text): PeerURLs: no match found for existing member "
                + "(\(MemberIdentity.text(member.id)), [\(member.peerURLs.joined(separator: " "))])"
        case .ambiguous(let member, let candidates):
            "cannot determine which member of --initial-cluster is \(MemberIdentity.text(member.id)) "
                + "([\(member.peerURLs.joined(separator: " "))]): on this host \(BootstrapRefusal.text(candidates)) resolve to the same "
                + "address; use the URLs that the cluster has, or fix name resolution"
        case .alreadyRunning(let own, let known):
            "a cluster member is already running at \(own.peerURLs.joined(separator: ",")), the address of \(own.name)"
                + " (\(BootstrapRefusal.text(known)) in the cluster): check name resolution on this host, --name and "
                + "--initial-cluster, and whether another process runs this member"
        case .otherName(let own, let known):
            "the member at \(own.peerURLs.joined(separator: ",")) is \(BootstrapRefusal.text(known)) in the cluster, but this one is "
                + "\(own.name): check --name and --initial-cluster; a replacement must be added as a new member"
        case .incompatible(let reason): "incompatible with current running cluster: \(reason)"
        }
    }
}

extension BootstrapRefusal {
    fileprivate static func text(_ members: [NamedMember]) -> String {
        members.map { "\($0.name)=\($0.peerURLs.joined(separator: ","))" }.joined(separator: " and ")
    }

    fileprivate static func text(_ member: MemberRecord) -> String {
        MemberIdentity.text(member.id) + (member.name.isEmpty ? "" : " \"\(member.name)\"")
    }
}

extension RunningCluster {
    fileprivate var text: String {
        let list = members.map { "\(MemberIdentity.text($0.id))=[\($0.peerURLs.joined(separator: " "))]" }
        return "{ClusterID:\(MemberIdentity.text(id)) Members:[\(list.joined(separator: " "))]}"
    }
}

/// How a member's first start finds out who it is.
public enum Bootstrap {
    /// The members of a cluster that is founded: everybody computes the same ids from the same settings.
    public static func founders(_ named: [NamedMember], token: String) -> [MemberRecord] {
        named.map { member in
            MemberRecord(
                id: MemberIdentity.memberID(peerURLs: member.peerURLs, clusterToken: token), name: member.name,
                peerURLs: member.peerURLs)
        }.sorted { $0.id < $1.id }
    }

    /// Whether the running cluster knows a founder as a member that has served already: then its data is lost, and founding again
    /// would fork the log.
    public static func check(_ founder: MemberRecord, isNewTo running: RunningCluster?) throws(BootstrapRefusal) {
        guard let known = running?.members.first(where: { $0.id == founder.id }), !known.clientURLs.isEmpty else { return }
        throw .alreadyBootstrapped(founder.id)
    }

    /// Gives every named member the id under which the running cluster knows its URLs.
    ///
    /// URLs that are written alike belong together wherever names lead on this host; addresses decide only between the others.
    ///
    /// - Parameter areEqual: compares two sorted lists of URLs, after resolving host names where need be.
    public static func identify(
        _ named: [NamedMember], in running: RunningCluster, areEqual: ([String], [String]) -> Bool
    ) throws(BootstrapRefusal) -> [MemberRecord] {
        guard named.count == running.members.count else { throw .countDiffers(running) }
        var left = named
        var matches: [MemberID: NamedMember] = [:]
        let known = running.members.map { (member: $0, urls: NamedMember(name: "", peerURLs: $0.peerURLs).peerURLs) }
        for (member, urls) in known {
            guard let at = left.firstIndex(where: { $0.peerURLs == urls }) else { continue }
            matches[member.id] = left.remove(at: at)
        }
        let unwritten = left
        for (member, urls) in known where matches[member.id] == nil {
            let candidates = unwritten.filter { areEqual(urls, $0.peerURLs) }
            guard let match = candidates.first else { throw .noMatch(member, running) }
            guard candidates.count == 1 else { throw .ambiguous(member, candidates) }
            guard let at = left.firstIndex(of: match) else { throw .ambiguous(member, [match]) }
            matches[member.id] = left.remove(at: at)
        }
        return running.members.compactMap { member in
            matches[member.id].map { MemberRecord(id: member.id, name: $0.name, peerURLs: $0.peerURLs) }
        }
    }

    public enum Place: Equatable, Sendable {
        /// It has never served.
        case free
        /// It served under this name before. It may come back with nothing, but must not vote until it has caught up.
        case lostItsData
    }

    /// Whether a member without data may take the id under which the running cluster knows its URLs.
    ///
    /// - Parameter isAnswered: at these URLs a member of that cluster answers.
    public static func check(
        _ own: MemberRecord, isFreeIn running: RunningCluster, isAnswered: Bool
    ) throws(BootstrapRefusal) -> Place {
        guard let known = running.members.first(where: { $0.id == own.id }) else { return .free }
        if isAnswered { throw .alreadyRunning(own, known: known) }
        // Bytes: Swift takes different spellings of one letter for the same.
        guard known.name.isEmpty || known.name.utf8.elementsEqual(own.name.utf8) else { throw .otherName(own, known: known) }
        return known.clientURLs.isEmpty ? .free : .lostItsData
    }

    /// The version a joining member behaves as.
    ///
    /// - Parameters:
    ///   - answers: of the members that answered.
    ///   - wanted: what the operator asked for; nil follows the cluster.
    public static func version(
        answers: [PeerVersions], wanted: ClusterVersion?
    ) throws(BootstrapRefusal) -> ClusterVersion {
        guard let cluster = answers.compactMap(\.cluster).max() else {
            throw .noVersion
        }
        let servers = answers.compactMap(\.server).map { ClusterVersion($0.major, $0.minor) }
        // A makeshift until every member has been heard of.
        let isUndecided = cluster == ClusterVersion(3, 0)
        let agreed = isUndecided ? servers.min() ?? ClusterVersion(3, 5) : ClusterVersion(cluster.major, cluster.minor)
        guard agreed >= ClusterVersion.lowest else {
            throw .incompatible(
                "the cluster is at version \(agreed.line), but the minimum supported is \(ClusterVersion.lowest.line)")
        }
        if let reason = agreed.refusalAsUnknown("the cluster") { throw .incompatible(reason) }
        guard let wanted else { return agreed }
        let own = ClusterVersion(wanted.major, wanted.minor)
        guard own >= agreed else {
            throw .incompatible(
                "the cluster is at version \(agreed.major).\(agreed.minor), but this member behaves as \(own.major).\(own.minor)")
        }
        try check(answers, fit: own)
        return wanted
    }

    /// Whether a member of a release and those that answered fit into one cluster.
    public static func check(_ answers: [PeerVersions], fit own: ClusterVersion) throws(BootstrapRefusal) {
        if let reason = answers.compactMap(\.server).compactMap({ own.misfit(with: $0) }).first { throw .incompatible(reason) }
    }
}
