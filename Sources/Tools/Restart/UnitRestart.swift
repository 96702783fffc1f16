import Addresses
import CommandLine
import Configuration
import Daemon
import HTTP
import LinuxHost
import LocalHost
import MemberAccess
import MemberControl
import Records
import TLS

/// Restarts the unit of a member that cannot restart itself, typically one of an earlier release during the package's upgrade. It checks
/// the other voters' health and waits for the member's turn: see ``RestartTurns``.
struct UnitRestart {
    static let environmentFile: String = "/etc/default/quorate-member"

    private let configuration: MemberConfiguration
    private let surroundings: Surroundings
    private let client: MemberClient = MemberClient()

    init(_ configuration: MemberConfiguration, _ surroundings: Surroundings) {
        self.configuration = configuration
        self.surroundings = surroundings
    }

    /// Returns the member's status instead if its control socket has begun to respond, as that of a member that was still starting does.
    func run(isForced: Bool, waits: Bool) throws(CommandFailure) -> RestartStatus? {
        guard isForced || waits else {
            try schedule()
            RestartCommand.record(configuration.name, hasReturned: false)
            return nil
        }
        let process = HostUnits.property("MainPID", of: HostUnits.member)
        var reported: String?
        while !isForced, let reason = obstacle() {
            if reason != reported {
                surroundings.report("\(configuration.name): \(reason)")
                NotifySocket.send(NotifyMessage(.status(reason)))
                reported = reason
            }
            for _ in 0..<4 where !surroundings.pause() { throw CommandFailure("interrupted; the member was not restarted") }
            guard HostUnits.property("MainPID", of: HostUnits.member) == process else {
                surroundings.report("\(configuration.name): restarted or stopped meanwhile")
                return nil
            }
            if case .status(let status) = try surroundings.send(RestartRequest(.status)) { return status }
        }
        try HostUnits.run((waits ? [] : ["--no-block"]) + ["try-restart", HostUnits.member])
        RestartCommand.record(configuration.name, hasReturned: waits)
        surroundings.report("\(configuration.name): " + (waits ? "restarted" : "restarting"))
        return nil
    }

    /// Runs this command again in a transient unit.
    private func schedule() throws(CommandFailure) {
        if !HostUnits.isRunning(HostUnits.restartUnit) {
            guard let program = ProcessImage.absolutePath else { throw CommandFailure("the program's path is unknown") }
            let options: [String] = [
                "--quiet", "--no-block", "--collect", "--unit", HostUnits.restartUnit, "--description",
                "Restart of the Quorate member", "--property", "NotifyAccess=main",
            ]
            try HostUnits.run(options + [program, "restart"], with: "systemd-run")
        }
        surroundings.report("\(configuration.name): restart scheduled; quorate status shows what it is waiting for")
    }

    private func obstacle() -> String? {
        let ownURLs = configuration.initialAdvertisePeerURLs.map(\.description)
        let addresses = (configuration.initialAdvertisePeerURLs + configuration.listenPeerURLs).map(HostMember.address)
        guard let members = members(at: addresses) else { return "waiting for the member list from this member's peer URL" }
        guard
            let own = members.first(where: { $0.peerURLs.contains(where: ownURLs.contains) })
                ?? members.first(where: { $0.name == configuration.name })
        else { return "the member list has no member with this name or peer URL" }
        let health = ClusterHealth(
            members: members.map {
                ClusterHealth.Entry(
                    id: $0.id, isLearner: $0.isLearner, state: $0.id == own.id || $0.isLearner ? .healthy : state(of: $0))
            })
        if !ClusterHealth.survivesRestart(voters: health.voters.count), !own.isLearner {
            let warning: String = "with fewer than three voters, the cluster is unavailable while \(own.name) restarts."
            CommandReport.addWarning(warning)
            surroundings.report("Warning: " + warning)
            return nil
        }
        return RestartTurns.obstacle(for: own.id, health, unixSeconds: UInt64(SystemClock.wallSeconds()))?.text
    }

    private func members(at addresses: [EndpointAddress]) -> [MemberRecord]? {
        for address in addresses {
            if case .success(let members?) = client.members(atPeer: address, HostMember.peerSecurity(configuration)) {
                return members
            }
        }
        return nil
    }

    /// The peer port shows that a voter runs, and `/health` that it has caught up. A client port that refuses this host proves nothing.
    private func state(of member: MemberRecord) -> ClusterHealth.State {
        guard members(at: member.peerURLs.compactMap { try? EndpointAddress(parsing: $0) }) != nil else { return .silent }
        guard let address = member.clientURLs.first.flatMap({ try? EndpointAddress(parsing: $0) }) else { return .behind }
        switch client.failure(of: .healthWithFullQuota, at: address, HostMember.security(configuration)) {
        case .success(let failure): return failure == nil ? .healthy : .behind
        case .failure(let problem): return problem.isTimeout ? .behind : .healthy
        }
    }
}
