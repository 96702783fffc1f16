import Addresses
import Bytes
import ClusterAccess
import CommandLine
import EtcdAPI
import EtcdClient
import Glibc
import Records

extension ControlCommand {
    static let waitCommand: Command = command(
        "wait", "Wait until the cluster is healthy.",
        [
            Flag("healthy", "Wait until every member responds, has a leader and has no alarm, and every voter completes a read."),
            Flag("members", "COUNT", "Also wait for this number of members, and until learners among them have become voters."),
            Flag("auth", "Wait until authentication is enabled. Without --healthy, this needs no user."),
            Flag("timeout", "DURATION", "Maximum time to wait. Default: 60s."),
        ],
        examples: ["Wait for three healthy members": "--healthy --members 3"], keepsExitCode: true, run: waitForCluster
    ).reporting()

    private static func waitForCluster(_ run: Invocation) throws(CommandFailure) {
        let (needsHealth, needsAuthentication): (Bool, Bool) = (run.isOn("healthy"), run.isOn("auth"))
        guard needsHealth || needsAuthentication && run.words.values["members"] == nil else {
            throw .usage("wait requires --healthy")
        }
        let wanted = Int(clamping: try run.number("members", default: 1))
        let clock = ContinuousClock()
        let end = clock.now + (try run.options.duration("timeout") ?? .seconds(60))
        while true {
            let problem =
                (needsAuthentication ? whyAuthenticationIsOff(run) : nil) ?? (needsHealth ? whyUnhealthy(run, wanted) : nil)
            CommandReport.set("ready", .bool(problem == nil))
            guard let problem else { return run.output.line(needsHealth ? "healthy" : "authentication is enabled") }
            guard clock.now < end else {
                throw CommandFailure("timed out waiting for \(needsHealth ? "a healthy cluster" : "authentication"): \(problem)")
            }
            usleep(200_000)
        }
    }

    private static func whyAuthenticationIsOff(_ run: Invocation) -> String? {
        do {
            return try run.cluster().ask(AuthStatusRequest(), timeout: .seconds(2)).enabled
                ? nil : "authentication is not enabled"
        } catch let failure as ClientFailure
            where [.userEmpty, .userNotFound, .permissionDenied].contains(where: failure.isRefusal)
        {
            // Once authentication is on, some releases report its status only to root.
            return nil
        } catch { return "\(error)" }
    }

    /// A standby is never promoted, and neither is the second member while there is no third.
    private static func awaitedLearner(among members: [ClusterMember], _ wanted: Int) -> ClusterMember? {
        let future: [ClusterMember] = members.filter { !$0.isLearner || !MemberIdentity.isStandbyID($0.id) }
        guard future.count > 2, future.count(where: { !$0.isLearner }) < wanted else { return nil }
        return future.first(where: \.isLearner)
    }

    private static func whyUnhealthy(_ run: Invocation, _ wanted: Int) -> String? {
        do throws(CommandFailure) {
            let members = try run.ask(MemberListRequest(linearizable: true), timeout: .seconds(2)).members
            guard members.count >= wanted else { return "\(members.count) of \(wanted) members have joined" }
            if let learner = awaitedLearner(among: members, wanted) {
                return "\(learner.name.isEmpty ? hexadecimal(learner.id) : learner.name) is still a learner"
            }
            let alternatives: [String: EndpointAddress] = try run.cluster().tlsAlternatives(of: members)
            for member in members {
                guard let url = member.clientURLs.first else { return "\(hexadecimal(member.id)) has not started" }
                let address: EndpointAddress = try run.options.addresses(url, isSecure: false)[0]
                let endpoint: EndpointAddress = alternatives[url] ?? address
                let status = try run.ask(StatusRequest(), at: endpoint, timeout: .seconds(2))
                guard status.leader != 0 else { return "\(member.name) has no leader" }
                if let first = status.errors.first { return "\(member.name): \(first)" }
                guard !member.isLearner else { continue }
                // Its replacement may have taken its address since the list was read.
                guard !status.isLearner else { return "\(member.name) is still a learner" }
                _ = try run.ask(MemberListRequest(linearizable: true), at: endpoint, timeout: .seconds(2))
            }
            return nil
        } catch { return error.description }
    }
}
