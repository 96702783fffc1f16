import Bytes
import CommandLine
import Configuration
import Enrolment
import LinuxHost
import MemberAccess

/// `quorate leave`: removes a member from its cluster, and cleans up its host.
struct LeaveCommand {
    static let command: Command = Command(
        "leave [NAME]", "Remove this host's member from the cluster, or the member with that name or ID.",
        [
            Flag("proxy", "Remove this host's proxy instead: disable its units and delete its key."),
            Flag("force", "Clean up this host without asking the cluster, which may then still list the member."),
            Flag("data-dir", "DIRECTORY", "Data directory of a member that runs without the package's unit and without --dir.")
                .once,
            Progress.timeoutFlag,
        ],
        notes: """
            The other voters must form a healthy quorum. A leader first transfers leadership. On the member's own host, the command \
            then disables the units, deletes the keys of quorate init or join, and renames the data directory. With --force, or if no \
            other member is found to have them, the CA keys are kept in pki.left-TIME. With the NAME of another host's member, it \
            revokes the keys that Quorate has issued to that host.
            """,
        examples: [
            "Remove this host's member": "",
            "Remove the member of a host that is gone": "node3",
        ], operands: 0...1
    ) { words, layout in try LeaveCommand(words: words, layout: layout).run() }

    let words: CommandWords
    let layout: HostLayout

    private var name: String? { words.others.first }

    private func run() throws {
        guard name == nil || !words.isOn("proxy") && !words.isOn("force") else {
            throw CommandFailure.usage("--proxy and --force apply to this host, and take no NAME")
        }
        if let directory = layout.directory, !PrivateFile.exists(directory) {
            throw CommandFailure("\(directory) does not exist")
        }
        guard !words.isOn("proxy") else { return try removeProxy() }
        let data = try words.files("data-dir")?.first
        var given = MemberConfiguration()
        given.dataDirectory = data ?? ""
        let configuration = try data == nil ? layout.member() : given
        guard let configuration, !configuration.pkiDirectory.isEmpty || HostLayout.hasData(configuration.dataDirectory) else {
            return try leaveWithoutMember()
        }
        let socket = data == nil ? layout.socket(of: configuration) : MemberClient(dataDirectory: data)
        let list = words.isOn("force") ? nil : try socket.members()
        if let name, name != configuration.name, name != list?.ownID, name != list?.own?.name {
            guard let list else {
                throw CommandFailure("the member on this host is not running: run this on a host whose member is")
            }
            try removeOtherHost(name, list, socket, HostRevocation(pkiDirectory: configuration.pkiDirectory, socket))
            return Progress.note("To clean up its host, run quorate leave there." + keyNote(configuration))
        }
        let cleanup = try HostCleanup(layout, hasUnits: layout.usesUnits && data == nil)
        var remaining: [String] = list?.members.flatMap(\.clientURLs) ?? []
        if !words.isOn("force") {
            let isConfirmed = try list.map { try remove($0.ownID, $0, socket) } ?? false
            if !isConfirmed { remaining = try RemovalCheck(configuration).require(seconds: list == nil ? 0 : words.timeout()) }
        }
        try cleanup.removeMember(configuration, remaining: remaining, waitSeconds: list == nil ? 5 : 120)
    }

    private func removeOtherHost(_ name: String, _ list: MemberList, _ socket: MemberClient, _ revocation: HostRevocation?) throws
    {
        let entry: MemberList.Entry? = list.members.first { $0.id == name || $0.name == name }
        // An interrupted run, or `member remove`, may have left the keys valid.
        let isUnfinished: Bool = entry == nil && revocation?.knowsKeys(of: name) == true
        if !isUnfinished { try remove(name, list, socket) }
        if entry != nil || isUnfinished { try revocation?.run(entry?.label ?? name, id: entry?.id) }
    }

    private func removeProxy() throws {
        let hasKey: Bool = PrivateFile.exists(layout.proxyPKI)
        try HostCleanup(layout).removeProxy()
        if hasKey { CommandReport.markChanged() }
    }

    private func leaveWithoutMember() throws {
        guard name == nil else { throw CommandFailure("this host has no member: run this on a member's host") }
        if PrivateFile.exists(layout.pki.path) {
            guard words.isOn("force") else {
                throw CommandFailure(
                    "no configuration uses the keys in \(layout.pki.path): pass --force to move the CA keys aside and delete the others"
                )
            }
            return try HostCleanup(layout).removeUnusedKeys()
        }
        let hasProxy = PrivateFile.exists(layout.proxyPKI)
        // After a member has left, repeating the command must not remove the proxy too.
        let hadMember = PrivateFile.exists(GeneratedFile(layout.configurationFile(.member)).previousPath)
        guard !hasProxy || hadMember else { return try removeProxy() }
        try HostCleanup(layout).removeUnfinishedSetup()
        print("This host has no member." + (hasProxy ? " To remove its proxy, run: quorate leave --proxy" : ""))
    }

    /// False if this host's member has exited before it could respond, as it does once it is removed.
    @discardableResult
    private func remove(_ target: String, _ list: MemberList, _ socket: MemberClient) throws -> Bool {
        let matches = list.members.filter { $0.id == target || $0.name == target }
        let entry = matches.count == 1 ? matches.first : nil
        let doubt = "; the removal may still take effect, so run this command again"
        let voters: Int?
        do {
            voters = try Progress.retry(seconds: words.timeout()) {
                let failure: any Error
                // Only by its ID does a repeated request recognize a member that an earlier one has removed.
                switch try socket.remove(entry?.id ?? target) {
                case .unreachable where target == list.ownID: return nil
                case .unreachable(let reason): throw CommandFailure(reason + doubt)
                case .removed(let voters): return voters
                case .retry(let reason): failure = EnrolmentError(reason, .busy)
                case .refused(let reason): failure = CommandFailure(reason)
                }
                // An attempt may have failed, and its proposal still have been committed.
                let now = try socket.members()
                if now == nil, target == list.ownID { return nil }
                if let entry, let now, !now.members.contains(where: { $0.id == entry.id }) {
                    return now.members.count { !$0.isLearner }
                }
                throw failure
            }
        } catch let error as EnrolmentError {
            throw CommandFailure("\(error)" + doubt)
        }
        guard let voters else { return false }
        // The cluster also confirms the removal of an ID that it has removed earlier.
        let wasMember: Bool = entry != nil || (try? socket.members())?.members.count != list.members.count
        Progress.done(
            "removed \(entry.flatMap { $0.name.isEmpty ? nil : $0.name } ?? target) from the cluster", isChange: wasMember)
        CommandReport.merge(.fields(["member_id": entry.map { .string($0.id) }, "voters": .count(voters)]))
        if voters == 2 { Progress.warn("two voters remain, and the cluster stops if either fails") }
        return true
    }

    private func keyNote(_ configuration: MemberConfiguration) -> String {
        guard !configuration.pkiDirectory.isEmpty, PKIDirectory(configuration.pkiDirectory).issuesPeerCertificates else {
            return ""
        }
        return " It may have kept the CA keys: if you no longer trust it, replace the CAs."
    }
}
