import Bytes
import Member
import Raft
import Records

/// `member/suspension.json`: while it exists, the member does not open its data, and so neither votes nor stores entries.
///
/// The initiator, on whose host the command runs, suspends itself first. The others then follow its report.
public struct Suspension: Equatable, Sendable {
    public enum State: Equatable, Sendable {
        case waiting
        /// The old data is being moved aside. The initiator installs the staged data; another member joins as its own replacement.
        case replacing(RebuildRecord, ReplacementRecord?)
        /// A new cluster exists without this member.
        case superseded
    }

    /// Names one attempt, and the directories that keep the old data.
    public let id: String
    /// `recover` or `restore`.
    public let command: String
    public let cluster: UInt64
    public let member: MemberID
    public let initiator: MemberRecord
    public var state: State
    /// Earlier attempts whose initiators are lost. Each may have started a cluster, which this attempt overrides.
    public var overrides: [String] = []

    public init(id: String, command: String, cluster: UInt64, member: MemberID, initiator: MemberRecord, state: State = .waiting)
    {
        (self.id, self.command, self.cluster, self.member) = (id, command, cluster, member)
        (self.initiator, self.state) = (initiator, state)
    }

    /// For a member that was absent, if the report of `peer` shows that their cluster has been rebuilt.
    /// - Parameter origin: the ID of the attempt that made the member's cluster, if one did.
    public init?(
        of member: MemberID, in cluster: UInt64, origin: String?, supersededBy report: RebuildReport, from peer: MemberRecord
    ) {
        guard let record = report.record, report.supersedes(cluster) || origin.map(record.overrides.contains) == true else {
            return nil
        }
        self.init(id: record.id, command: record.command, cluster: cluster, member: member, initiator: peer, state: .superseded)
    }

    public var isOwn: Bool { initiator.id == member }

    /// What the initiator's report makes of a waiting member; nil releases it. The report must have been requested after this was read.
    public func following(_ report: RebuildReport) -> Suspension? {
        if report.cluster == cluster, report.member == initiator.id { return report.suspension?.isOwn == true ? self : nil }
        guard let record = report.record, report.supersedes(cluster) else { return self }
        var next: Suspension = self
        next.state = .superseded
        guard record.id == id, let successor = record.successors.first(where: { $0.old.id == member }) else { return next }
        guard let added = report.members.first(where: { $0.id == successor.id }) else { return self }
        // A member that has run before must not come back without its log.
        guard added.name.isEmpty else { return next }
        var replacement = ReplacementRecord(
            cluster: report.cluster, old: successor.old, others: report.members.filter { $0.id != added.id })
        replacement.newID = added.id
        next.state = .replacing(record.finished, replacement)
        return next
    }

    /// Why the member does not serve, and what to run.
    public var explanation: String {
        guard state == .superseded else {
            return "suspended by quorate \(command) on \(initiator.label); if that was interrupted, run it again there, "
                + "or undo it with --cancel; if that host is lost, run quorate recover on another"
        }
        return
            "quorate \(command) has replaced this member's cluster, as \(initiator.label) reports, and this data cannot rejoin it: "
            + "run quorate leave on this host, and then quorate join with a new token, or add the member by hand"
    }
}

extension Suspension {
    init?(_ json: JSON) {
        guard let id = json["id"]?.string, Self.isName(id), let command = json["command"]?.string, Self.isName(command),
            let cluster = json["cluster"]?.id, let member = json["member"]?.id, let initiator = json["initiator"]?.member,
            let overrides = json["overrides"]?.attempts
        else { return nil }
        self.init(id: id, command: command, cluster: cluster, member: member, initiator: initiator)
        self.overrides = overrides
        switch json["state"]?.string {
        case "waiting": break
        case "superseded": state = .superseded
        case "replacing":
            let replacement: ReplacementRecord? = json["replacement"].flatMap { ReplacementRecord(decodingJSON: $0.bytes()) }
            guard let record = json["record"].flatMap(RebuildRecord.init), isOwn == (replacement == nil) else { return nil }
            state = .replacing(record, replacement)
        default: return nil
        }
    }

    var json: JSON {
        var (name, record, replacement): (String, JSON?, JSON?) = (state == .waiting ? "waiting" : "superseded", nil, nil)
        if case .replacing(let new, let joining) = state {
            (name, record, replacement) = ("replacing", new.json, joining.flatMap { try? JSON(parsing: $0.json) })
        }
        return .fields([
            "id": .string(id), "command": .string(command), "cluster": .id(cluster), "member": .id(member),
            "initiator": .member(initiator), "state": .string(name), "record": record, "replacement": replacement,
            "overrides": .array(overrides.map(JSON.string)),
        ])
    }

    /// Such text becomes part of paths and messages.
    static func isName(_ text: String) -> Bool {
        (1...64).contains(text.utf8.count) && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-") }
    }
}

/// Asks a member to store a suspension, and to stop.
public struct SuspendRequest: Equatable, Sendable {
    public let suspension: Suspension
    /// The ID of the suspension that the sender has seen, or empty. Any other makes the request fail.
    public let replaces: String

    public init(_ suspension: Suspension, replaces: String) { (self.suspension, self.replaces) = (suspension, replaces) }

    public init?(_ json: JSON) {
        guard let suspension = json["suspension"].flatMap(Suspension.init), suspension.state == .waiting else { return nil }
        self.init(suspension, replaces: json["replaces"]?.string ?? "")
    }

    public var json: JSON { .fields(["suspension": suspension.json, "replaces": .string(replaces)]) }
}
