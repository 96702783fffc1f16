import Bytes
import ClusterAccess
import CommandLine
import EtcdAPI
import EtcdClient
import MemberAccess

/// Has this host's running member take the data of another one.
struct RunningRepair {
    let run: Invocation
    let name: String
    let source: String?

    func carryOut() throws(CommandFailure) {
        if let source { try showDifferences(source) }
        guard !run.isOn("dry-run") else { return try showPlan() }
        let source = source == nil ? try sourceBeyondHashes() : source
        try RepairCommand.confirm(change(from: source), run)
        run.output.flush()
        let member: MemberClient = MemberClient(dataDirectory: run.words.values["data-dir"])
        let disarms: Bool = hasAlarm()
        guard let repair = try member.repair(name, from: source, token: token()) else {
            if disarms { CommandReport.markChanged() }
            return run.output.line("\(name) has the same data as the majority.")
        }
        CommandReport.markChanged()
        CommandReport.merge(.fields(["source": .string(repair.source), "kept": repair.kept.map(JSON.string)]))
        run.output.line("\(name) now has the data of \(repair.source).")
        if let kept = repair.kept {
            run.output.line("The old data is in \(kept). When it is no longer needed: quorate repair --delete-old-data")
        }
        guard repair.isConfirmed else {
            return run.output.line("No majority agrees yet: repair the other members too.")
        }
        run.output.line("The majority has the same data.")
    }

    private func change(from source: String?) -> String {
        "\(name) will get the data of \(source ?? "a member of the majority"). Its old data will be kept."
    }

    /// Compares the members from here, because a member of an earlier release would take a request for a dry run for a repair.
    private func showPlan() throws(CommandFailure) {
        let local: (name: String, id: String) = try MemberClient(dataDirectory: run.words.values["data-dir"]).identity()
        guard name == local.name || name == local.id else {
            throw CommandFailure("this host's member is \(local.name), not \(name): run this on the host of \(name)")
        }
        let data: MemberData = try MemberData(try run.cluster(), run.options)
        guard let own = data.members.first(where: { hexadecimal($0.id) == local.id }) else {
            throw CommandFailure("the endpoints belong to a cluster without this host's member")
        }
        RepairCommand.list(data, run)
        if let source {
            guard
                let other = data.members.first(where: { $0.id != own.id && ($0.name == source || hexadecimal($0.id) == source) })
            else { throw CommandFailure("\(source) is not another member of this cluster") }
            guard data.majority.map(other.holdsTheSame) != false else {
                throw CommandFailure("the data of \(source) is not known to match the majority's")
            }
            return RepairCommand.showPlan(change(from: source), run)
        }
        guard let majority = data.majority else {
            throw CommandFailure("no majority agrees: name the member with the correct data in --from")
        }
        let unchanged: String = "\(name) has the same data as the majority, and keeps it. A CORRUPT alarm on it is disarmed."
        let isSame: Bool = own.holdsTheSame(as: majority)
        RepairCommand.showPlan(isSame ? unchanged : change(from: nil), run, isChange: !isSame || hasAlarm())
    }

    /// The member disarms its CORRUPT alarm without reporting that. Only the JSON output needs to know.
    private func hasAlarm() -> Bool {
        guard CommandReport.isSelected, let id = try? MemberClient(dataDirectory: run.words.values["data-dir"]).identity().id
        else {
            return false
        }
        let alarms: [AlarmMember] = (try? run.ask(AlarmRequest(action: .get)).alarms) ?? []
        return alarms.contains { $0.alarm == .corrupt && hexadecimal($0.memberID) == id }
    }

    /// The member compares only hashes. Where those agree and revisions, leases or users do not, it needs to be given a source.
    private func sourceBeyondHashes() throws(CommandFailure) -> String? {
        guard let data = try? MemberData(try run.cluster(), run.options), data.members.contains(where: { !$0.disputed.isEmpty })
        else { return nil }
        guard let majority = data.majority else {
            throw CommandFailure("no majority agrees: name the member with the correct data in --from")
        }
        return data.differing.contains { $0.title == name || hexadecimal($0.id) == name } ? majority.title : nil
    }

    /// What lets the member in at the one whose data it takes, where the cluster has users.
    private func token() throws(CommandFailure) -> String? {
        guard !run.options.text("user").isEmpty || !run.options.text("auth-jwt-token").isEmpty else { return nil }
        let client = try run.cluster()
        do throws(ClientFailure) { return try client.token() } catch { throw CommandFailure(error) }
    }

    /// Nobody but the operator can say who is right where no majority holds the same.
    private func showDifferences(_ source: String) throws(CommandFailure) {
        let data = try MemberData(try run.cluster(), run.options)
        guard data.majority == nil else { return }
        func keys(_ name: String) throws(CommandFailure) -> any KeySource {
            guard let url = data.members.first(where: { $0.title == name })?.url else {
                throw CommandFailure("member \(name) is unknown or does not respond")
            }
            return ClusterKeys(ClusterClient(try run.options.settings(endpoints: url)), prefix: [], revision: data.revision)
        }
        var difference = KeyDifference(try keys(name), try keys(source))
        run.output.line(
            "No majority agrees. Keys at revision \(data.revision) (+ only on \(source), - only on \(name), ~ different value):"
        )
        try RepairCommand.show(&difference, run)
    }
}
