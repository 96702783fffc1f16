import ClusterAccess
import CommandLine
import EtcdAPI

extension ControlCommand {
    private static let peerURLsFlag = Flag("peer-urls", "URL,...", "Peer URLs of the member.")

    static let memberCommands: [Command] = [
        command("member list", "List the members.", [consistencyFlag], run: listMembers),
        command(
            "member add NAME", "Add a member.", [peerURLsFlag, Flag("learner", "Add it as a learner (non-voting member).")],
            run: addMember),
        command("member remove ID", "Remove a member.", run: removeMember),
        command("member update ID", "Change a member's peer URLs.", [peerURLsFlag], run: updateMember),
        command("member promote ID", "Promote a learner to a voting member.", run: promoteMember),
        command("move-leader ID", "Transfer leadership to another member; send this to the current leader.", run: moveLeader),
    ]

    private static func listMembers(_ run: Invocation) throws(CommandFailure) {
        let isLinearizable = try !KeyRequests.isSerializable(run.words)
        // It shows what other clients get.
        run.listsRealMembers = false
        let response = try run.ask(MemberListRequest(linearizable: isLinearizable))
        let rows = response.members.map { member in
            [
                hexadecimal(member.id), member.name.isEmpty ? "unstarted" : "started", member.name,
                member.peerURLs.joined(separator: ","), member.clientURLs.joined(separator: ","), "\(member.isLearner)",
            ]
        }
        try run.show(
            response, json: run.isHex ? { hexadecimalJSON(response, run.release()) } : nil,
            fields: { lines in
                lines.header(response.header)
                for member in response.members {
                    lines.id("ID", member.id)
                    lines.quoted("Name", member.name)
                    for url in member.peerURLs { lines.quoted("PeerURL", url) }
                    for url in member.clientURLs { lines.quoted("ClientURL", url) }
                    lines.plain("IsLearner", member.isLearner)
                    lines.output.line()
                }
            }, table: { run.table(["ID", "STATUS", "NAME", "PEER ADDRS", "CLIENT ADDRS", "IS LEARNER"], rows) }
        ) { output in
            for row in rows { output.line(row.joined(separator: ", ")) }
        }
    }

    /// Ids as text, which is what programs in JavaScript need; other fields are left out, as etcdctl does.
    private static func hexadecimalJSON(_ response: MemberListResponse, _ release: EtcdRelease) -> String {
        let header = response.header ?? ResponseHeader()
        let clientURLs = release < EtcdRelease(major: 3, minor: 6) ? "clientURLS" : "clientURLs"
        func list(_ texts: [String]) -> String { texts.isEmpty ? "null" : "[\(texts.map(GoJSON.quoted).joined(separator: ","))]" }
        let members = response.members.map { member in
            "{\"ID\":\"\(hexadecimal(member.id))\",\"name\":\(GoJSON.quoted(member.name)),\"peerURLs\":\(list(member.peerURLs)),"
                + "\"\(clientURLs)\":\(list(member.clientURLs))}"
        }
        return
            "{\"header\":{\"cluster_id\":\"\(hexadecimal(header.clusterId))\",\"member_id\":\"\(hexadecimal(header.memberId))\","
            + "\"raft_term\":\(header.raftTerm)}" + (members.isEmpty ? "" : ",\"members\":[\(members.joined(separator: ","))]")
            + "}"
    }

    private static func urls(_ run: Invocation) throws(CommandFailure) -> [String] {
        guard let text = run.words.values["peer-urls"], !text.isEmpty else { throw .usage("member peer urls not provided") }
        let urls = text.split(separator: ",", omittingEmptySubsequences: false).map(String.init)
        for url in urls where !["http:", "https:", "unix:", "unixs:"].contains(where: { url.lowercased().hasPrefix($0) }) {
            throw CommandFailure("URL scheme must be http, https, unix, or unixs: \(url)")
        }
        return urls
    }

    /// As wide as 16 digits, with blanks in front: so etcdctl has it.
    private static func wide(_ id: UInt64) -> String {
        let digits = hexadecimal(id)
        return String(repeating: " ", count: max(0, 16 - digits.count)) + digits
    }

    private static func addMember(_ run: Invocation) throws(CommandFailure) {
        let others = run.words.others
        guard let name = others.first else { throw .usage("member name not provided") }
        guard others.count == 1 else {
            let urls = others.filter { $0.lowercased().hasPrefix("http") }
            throw .usage("too many arguments" + urls.map { ", did you mean --peer-urls=\($0)" }.joined())
        }
        let request = MemberAddRequest(peerURLs: try urls(run), isLearner: run.isOn("learner"))
        let response = try run.ask(request)
        let id = response.member?.id ?? 0
        let isNamedLearner = request.isLearner && run.release() >= EtcdRelease(major: 3, minor: 6)
        try run.show(response) { output in
            output.line(
                "Member \(wide(id)) added \(isNamedLearner ? "as learner " : "")to cluster \(wide(response.header?.clusterId ?? 0))"
            )
            let cluster = response.members.flatMap { member in
                member.peerURLs.map { "\(member.id == id ? name : member.name)=\($0)" }
            }
            output.line()
            output.line("ETCD_NAME=\"\(name)\"")
            output.line("ETCD_INITIAL_CLUSTER=\"\(cluster.joined(separator: ","))\"")
            output.line("ETCD_INITIAL_ADVERTISE_PEER_URLS=\"\(request.peerURLs.joined(separator: ","))\"")
            output.line("ETCD_INITIAL_CLUSTER_STATE=\"existing\"")
        }
    }

    private static func member(_ run: Invocation) throws(CommandFailure) -> UInt64 {
        try Numbers.hexadecimal(try run.operands(1...1, "member ID is not provided")[0], "member ID arg")
    }

    private static func removeMember(_ run: Invocation) throws(CommandFailure) {
        let id = try member(run)
        let response = try run.ask(MemberRemoveRequest(id: id))
        try run.show(response) { $0.line("Member \(wide(id)) removed from cluster \(wide(response.header?.clusterId ?? 0))") }
    }

    private static func updateMember(_ run: Invocation) throws(CommandFailure) {
        let id = try member(run)
        let response = try run.ask(MemberUpdateRequest(id: id, peerURLs: try urls(run)))
        try run.show(response) { $0.line("Member \(wide(id)) updated in cluster \(wide(response.header?.clusterId ?? 0))") }
    }

    private static func promoteMember(_ run: Invocation) throws(CommandFailure) {
        let id = try member(run)
        let response = try run.ask(MemberPromoteRequest(id: id))
        try run.show(response) { $0.line("Member \(wide(id)) promoted in cluster \(wide(response.header?.clusterId ?? 0))") }
    }

    private static func moveLeader(_ run: Invocation) throws(CommandFailure) {
        let text = try run.operands(1...1, "move-leader command needs 1 argument")[0]
        guard let id = UInt64(text, radix: 16) else { throw .usage(Numbers.reason(text, "ParseUint")) }
        // Only the member that leads hands over.
        let endpoints = try run.cluster().endpoints
        for endpoint in endpoints {
            guard let status = try? run.ask(StatusRequest(), at: endpoint), let own = status.header?.memberId,
                own == status.leader
            else { continue }
            let response = try run.ask(MoveLeaderRequest(targetID: id), at: endpoint)
            return try run.show(response) { $0.line("Leadership transferred from \(hexadecimal(own)) to \(hexadecimal(id))") }
        }
        throw .usage("no leader endpoint given at [\(endpoints.map(\.authority).joined(separator: " "))]")
    }
}
