import Addresses
import Bytes
import ClusterAccess
import CommandLine
import EtcdAPI
import EtcdClient

extension ControlCommand {
    static let clusterFlag = Flag("cluster", "Use all cluster members instead of --endpoints.")

    static let endpointCommands: [Command] = [
        command("endpoint health", "Check the health of each endpoint.", [clusterFlag], keepsExitCode: true, run: health),
        command("endpoint status", "Show the status of each endpoint.", [clusterFlag], run: status),
        command(
            "endpoint hashkv", "Show a hash of each endpoint's keys and their history.",
            [clusterFlag, Flag("rev", "REVISION", "Hash up to this revision. Default: the latest.")], run: hashes),
        command("alarm list", "List the alarms.", run: listAlarms),
        command("alarm disarm", "Clear all alarms.", run: disarm),
        command(
            "downgrade validate VERSION", "Check whether the cluster can be downgraded to a version.", run: validateDowngrade),
        command("downgrade enable VERSION", "Start a downgrade to a version.", run: enableDowngrade),
        command("downgrade cancel", "Cancel the downgrade and keep the current cluster version.", run: cancelDowngrade),
    ]

    /// An endpoint, and how it was written.
    typealias NamedEndpoint = (name: String, address: EndpointAddress)

    /// Those that were given, or with `--cluster` those of all members.
    static func endpoints(_ run: Invocation) throws(CommandFailure) -> [NamedEndpoint] {
        guard !run.isOn("cluster") else {
            let members: [ClusterMember]
            do throws(CommandFailure) { members = try run.ask(MemberListRequest(linearizable: true)).members } catch {
                throw CommandFailure("failed to fetch endpoints from etcd cluster member list: \(error)")
            }
            let names = members.flatMap(\.clientURLs)
            guard !names.isEmpty else { return [] }
            let addresses = try run.options.addresses(names.joined(separator: ","), isSecure: false)
            let alternatives: [String: EndpointAddress] = try run.cluster().tlsAlternatives(of: members)
            return zip(names, addresses).map { ($0, alternatives[$0] ?? $1) }
        }
        let names = run.options.text("endpoints")
        // A report on each endpoint must not leave one out.
        let given = names.isEmpty ? [] : try run.options.wholeList(names, isSecure: false).endpoints.map(\.name)
        let addresses = try run.cluster().endpoints
        return given.count == addresses.count ? Array(zip(given, addresses)) : addresses.map { ($0.authority, $0) }
    }

    // MARK: Health

    private struct Health {
        let name: String
        var took = ""
        var error = ""
        var json: String {
            let tail = error.isEmpty ? "" : ",\"error\":\(GoJSON.quoted(error))"
            return "{\"endpoint\":\(GoJSON.quoted(name)),\"health\":\(error.isEmpty),\"took\":\"\(took)\"\(tail)}"
        }
    }

    private static func health(_ run: Invocation) throws(CommandFailure) {
        var all: [Health] = []
        for endpoint in try endpoints(run) { all.append(try health(endpoint, run)) }
        switch run.layout {
        case .simple:
            for each in all where each.error.isEmpty {
                run.output.line("\(each.name) is healthy: successfully committed proposal: took = \(each.took)")
            }
            run.output.flush()
            for each in all where !each.error.isEmpty {
                _ = fail("\(each.name) is unhealthy: failed to commit proposal: \(each.error)\n", 1)
            }
        case .json: run.output.line("[" + all.map(\.json).joined(separator: ",") + "]")
        case .fields:
            for each in all {
                run.fields.quoted("Endpoint", each.name)
                run.fields.plain("Health", each.error.isEmpty)
                run.fields.plain("Took", each.took)
                run.fields.plain("Error", each.error)
                run.output.line()
            }
        case .table:
            let rows = all.map { [$0.name, "\($0.error.isEmpty)", $0.took, $0.error] }
            run.draw(run.table(["ENDPOINT", "HEALTH", "TOOK", "ERROR"], rows))
        case .protobuf: throw run.unsupported
        }
        run.output.flush()
        if all.contains(where: { !$0.error.isEmpty }) { throw CommandFailure("unhealthy cluster") }
    }

    private static func health(_ endpoint: NamedEndpoint, _ run: Invocation) throws(CommandFailure) -> Health {
        let client = try run.cluster()
        let clock = ContinuousClock()
        let began = clock.now
        var health = Health(name: endpoint.name)
        do throws(ClientFailure) { _ = try client.ask(RangeRequest(key: Array("health".utf8)), at: endpoint.address) } catch {
            // Whoever is told that it may not read has been answered by a quorum.
            if !error.isRefusal(.permissionDenied) { health.error = error.description }
        }
        health.took = GoText.duration(clock.now - began)
        guard health.error.isEmpty else { return health }
        do throws(ClientFailure) {
            let alarms = try client.ask(AlarmRequest(action: .get), at: endpoint.address).alarms
            if !alarms.isEmpty { health.error = "Active Alarm(s): " + alarms.map { name($0.alarm) + " " }.joined() }
        } catch { health.error = "Unable to fetch the alarm list" }
        return health
    }

    private static func name(_ alarm: AlarmType) -> String {
        switch alarm {
        case .nospace: "NOSPACE"
        case .corrupt: "CORRUPT"
        default: "UNKNOWN"
        }
    }

    // MARK: Status and hashes

    /// The answers of all endpoints that gave one. Whether others did not is told in the end.
    private static func collect<Request: ClientRequest>(
        _ run: Invocation, _ request: Request, _ what: String
    ) throws(CommandFailure) -> (answers: [(name: String, answer: Request.Response)], failure: CommandFailure?) {
        var answers: [(name: String, answer: Request.Response)] = []
        var failure: CommandFailure?
        for endpoint in try endpoints(run) {
            do throws(CommandFailure) { answers.append((endpoint.name, try run.ask(request, at: endpoint.address))) } catch {
                failure = error
                _ = fail("Failed to get the \(what) of endpoint \(endpoint.name) (\(error))\n", 1)
            }
        }
        return (answers, failure)
    }

    private static func status(_ run: Invocation) throws(CommandFailure) {
        let (answers, failure) = try collect(run, StatusRequest(), "status")
        if let version = answers.first?.answer.version { run.note(release: version) }
        let isNew = run.release() >= EtcdRelease(major: 3, minor: 6)
        switch run.layout {
        case .simple:
            for each in answers {
                run.output.line(EndpointStatusText.cells(each.name, each.answer, isNew).joined(separator: ", "))
            }
        case .table:
            let rows = answers.map { EndpointStatusText.cells($0.name, $0.answer, isNew) }
            run.draw(run.table(EndpointStatusText.headers(isNew), rows))
        case .json:
            let all = answers.map { "{\"Endpoint\":\(GoJSON.quoted($0.name)),\"Status\":\(GoJSON.text($0.answer))}" }
            run.output.line("[" + all.joined(separator: ",") + "]")
        case .fields: for each in answers { EndpointStatusText.fields(each.name, each.answer, run.fields, isNew) }
        case .protobuf: throw run.unsupported
        }
        if failure != nil { throw CommandFailure.alreadyTold(1) }
    }

    private static func hashes(_ run: Invocation) throws(CommandFailure) {
        let (answers, failure) = try collect(run, HashKVRequest(revision: try run.number("rev")), "hash")
        let isNew = run.release() >= EtcdRelease(major: 3, minor: 6)
        let rows = answers.map { [$0.name, "\($0.answer.hash)"] + (isNew ? ["\($0.answer.hashRevision)"] : []) }
        switch run.layout {
        case .simple: for row in rows { run.output.line(row.joined(separator: ", ")) }
        case .table: run.draw(run.table(["ENDPOINT", "HASH"] + (isNew ? ["HASH REVISION"] : []), rows))
        case .json:
            let all = answers.map { "{\"Endpoint\":\(GoJSON.quoted($0.name)),\"HashKV\":\(GoJSON.text($0.answer))}" }
            run.output.line("[" + all.joined(separator: ",") + "]")
        case .fields:
            for each in answers {
                run.fields.header(each.answer.header)
                run.fields.quoted("Endpoint", each.name)
                run.fields.plain("Hash", each.answer.hash)
                if isNew { run.fields.plain("HashRevision", each.answer.hashRevision) }
                run.output.line()
            }
        case .protobuf: throw run.unsupported
        }
        if let failure { throw failure }
    }

    // MARK: Alarms

    private static func show(_ response: AlarmResponse, _ run: Invocation) throws(CommandFailure) {
        try run.show(
            response,
            fields: { lines in
                lines.header(response.header)
                for alarm in response.alarms {
                    lines.id("MemberID", alarm.memberID)
                    lines.plain("AlarmType", name(alarm.alarm))
                    lines.output.line()
                }
            }
        ) { output in
            for alarm in response.alarms { output.line("memberID:\(alarm.memberID) alarm:\(name(alarm.alarm)) ") }
        }
    }

    private static func listAlarms(_ run: Invocation) throws(CommandFailure) {
        _ = try run.operands(0...0, "alarm list command accepts no arguments")
        try show(try run.ask(AlarmRequest(action: .get)), run)
    }

    private static func disarm(_ run: Invocation) throws(CommandFailure) {
        _ = try run.operands(0...0, "alarm disarm command accepts no arguments")
        let raised = try run.ask(AlarmRequest(action: .get))
        var lifted = AlarmResponse(header: raised.header)
        for alarm in raised.alarms {
            let response = try run.ask(AlarmRequest(action: .deactivate, memberID: alarm.memberID, alarm: alarm.alarm))
            lifted.header = response.header
            lifted.alarms += response.alarms
        }
        try show(lifted, run)
    }

    // MARK: Downgrades

    private static func downgrade(
        _ run: Invocation, _ action: DowngradeRequest.DowngradeAction, _ version: String, _ name: String
    ) throws(CommandFailure) {
        let response = try run.ask(DowngradeRequest(action: action, version: version))
        try run.show(response) { $0.line("Downgrade \(name) success, cluster version \(response.version)") }
    }

    private static func validateDowngrade(_ run: Invocation) throws(CommandFailure) {
        let version = try run.operands(1...1, "TARGET_VERSION not provided")[0]
        try downgrade(run, .validate, version, "validate")
    }

    private static func enableDowngrade(_ run: Invocation) throws(CommandFailure) {
        let version = try run.operands(1...1, "TARGET_VERSION not provided")[0]
        try downgrade(run, .enable, version, "enable")
    }

    private static func cancelDowngrade(_ run: Invocation) throws(CommandFailure) { try downgrade(run, .cancel, "", "cancel") }
}
