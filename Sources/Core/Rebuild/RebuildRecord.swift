import Bytes
import Raft
import Records

/// `member/rebuild.json`: how this member's cluster came about. Members of the old cluster learn their fate from it.
public struct RebuildRecord: Equatable, Sendable {
    /// A suspended member, and the ID under which it joins the new cluster.
    public struct Successor: Equatable, Sendable {
        public let old: MemberRecord
        public let id: MemberID

        public init(old: MemberRecord, id: MemberID) { (self.old, self.id) = (old, id) }
    }

    public enum Step: Equatable, Sendable {
        case add(MemberRecord)
        case wait(String)
        case finish
    }

    private static let mostPredecessors: Int = 1_000

    public let id: String
    public let command: String
    /// The IDs of the clusters that this one has replaced, the newest last.
    public private(set) var predecessors: [UInt64]
    /// See ``Suspension/overrides``.
    public private(set) var overrides: [String]
    /// The command's arguments, until it has finished.
    public private(set) var pendingArguments: String?
    /// Voters first. Empty once the command has finished.
    public private(set) var successors: [Successor]

    /// For a cluster that has no members to take over.
    public init(id: String, command: String, predecessors: [UInt64]) {
        (self.id, self.command, self.predecessors, overrides, successors) = (id, command, Self.union([predecessors]), [], [])
    }

    /// - Parameter earlier: the members' records of the cluster that is being replaced.
    public init(_ suspension: Suspension, earlier: [RebuildRecord], arguments: String, successors: [Successor]) {
        (id, command, pendingArguments) = (suspension.id, suspension.command, arguments)
        predecessors = Self.union(earlier.map(\.predecessors) + [[suspension.cluster]])
        overrides = Self.union(earlier.map(\.overrides) + [suspension.overrides])
        self.successors = successors.filter { !$0.old.isLearner } + successors.filter(\.old.isLearner)
    }

    /// Adds what only `other` knows, as the older part.
    /// - Parameter cluster: the present one, which is no predecessor even if an operator has gone back to it by hand.
    public func merging(_ other: RebuildRecord?, in cluster: UInt64) -> RebuildRecord {
        var record: RebuildRecord = self
        record.predecessors = Self.union([other?.predecessors ?? [], predecessors]).filter { $0 != cluster }
        record.overrides = Self.union([other?.overrides ?? [], overrides]).filter { $0 != id }
        return record
    }

    /// Each element keeps its last place. When full, the oldest are dropped.
    private static func union<Element: Hashable>(_ lists: [[Element]]) -> [Element] {
        var seen: Set<Element> = []
        return lists.joined().reversed().filter { seen.insert($0).inserted }.prefix(mostPredecessors).reversed()
    }

    public var commandLine: String { "quorate \(command) \(pendingArguments ?? "")" }

    public var finished: RebuildRecord {
        var record: RebuildRecord = self
        (record.pendingArguments, record.successors) = (nil, [])
        return record
    }

    /// The old records of the successors that have not been added.
    public func missing(from members: [MemberRecord]) -> [MemberRecord] {
        successors.filter { new in !members.contains { $0.id == new.id } }.map(\.old)
    }

    /// One learner at a time, which every `max-learners` allows.
    /// - Parameters:
    ///   - members: of the new cluster.
    ///   - responses: by the successors' old IDs. Adding a member that is down would hold up the others.
    public func next(members: [MemberRecord], responses: [MemberID: RebuildResponse]) -> Step {
        var silent: [String] = []
        for successor in successors {
            let name: String = successor.old.label
            if let added = members.first(where: { $0.id == successor.id }) {
                if added.name.isEmpty || added.isLearner && !successor.old.isLearner { return .wait("\(name) is catching up") }
            } else if case .report(let report)? = responses[successor.old.id], report.suspension?.id == id {
                return .add(MemberRecord(id: successor.id, peerURLs: successor.old.peerURLs, isLearner: true))
            } else {
                silent.append(name)
            }
        }
        return silent.isEmpty ? .finish : .wait("no response from \(silent.joined(separator: ", "))")
    }
}

extension RebuildRecord {
    public init?(_ json: JSON) {
        func successor(_ json: JSON) -> Successor? {
            guard let old = json["old"]?.member, let id = json["id"]?.id else { return nil }
            return Successor(old: old, id: id)
        }
        guard let id = json["id"]?.string, Suspension.isName(id), let command = json["command"]?.string,
            Suspension.isName(command), let predecessors = json["predecessors"]?.ids,
            let successors = json["successors"]?.list(successor), let overrides = json["overrides"]?.attempts
        else { return nil }
        self.overrides = overrides
        (self.id, self.command, self.predecessors, self.successors) = (id, command, predecessors, successors)
        pendingArguments = json["pendingArguments"]?.string
    }

    public var json: JSON {
        .fields([
            "id": .string(id), "command": .string(command), "predecessors": .ids(predecessors),
            "pendingArguments": pendingArguments.map(JSON.string), "overrides": .array(overrides.map(JSON.string)),
            "successors": .array(successors.map { .fields(["old": .member($0.old), "id": .id($0.id)]) }),
        ])
    }
}
