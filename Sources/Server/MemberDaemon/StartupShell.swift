import Configuration
import Daemon
import Glibc
import LinuxHost
import Member
import NIOCore
import Rebuild
import Records
import StateMachine
import Telemetry

/// Carries out a ``MemberStartup`` on the calling thread.
struct StartupShell {
    enum Outcome: ~Copyable {
        /// `remotes` are the members of a cluster that is being joined.
        case serve(OpenedMember, remotes: [MemberRecord])
        case exit(Int32)
    }

    let opener: DirectoryOpener
    let repair: AutomaticRepair
    let ending: MemberEnding
    let pod: PodShell?
    let network: PeerNetwork
    let doorkeeper: Doorkeeper

    private var configuration: MemberConfiguration { opener.configuration }
    private var entry: ClusterEntry { ClusterEntry(configuration: configuration, log: opener.log, pod: pod) }

    func run() -> Outcome {
        var options: MemberStartup.Options = .init()
        (options.isPod, options.policy) = (pod != nil, configuration.recoveryPolicy)
        (options.damage, options.process) = (repair.request?.damage, PeerCheck.Process(configuration, isServing: false))
        options.forcesNewCluster = configuration.forceNewCluster
        var startup: MemberStartup = MemberStartup(configuration.rebuildFiles, options)
        var (event, first): (MemberStartup.Event, FirstStart) = (.proceed, FirstStart())
        var opened: OpenedMember?
        var inspection: Inspection?
        while true {
            do throws(MemberFailure) {
                switch startup.handle(exchange(&event, with: .proceed)) {
                case .pause(let reason):
                    opener.notifier.post(.progress(reason))
                    usleep(200_000)
                case .announce(let suspension, let report):
                    doorkeeper.suspended.begin(suspension, report, configuration.rebuildFiles)
                    doorkeeper.begin()
                    opener.log.warn("the member is suspended", ["reason": .string(suspension.explanation)])
                case .query(let initiator): event = .report(try? network.rebuildReport(of: initiator).wait())
                case .logRejoin(let path):
                    opener.log.warn("moved the old cluster's data aside, to start in the new cluster", ["path": .string(path)])
                case .setVolumeAside(let cluster):
                    pod?.setAsideAfterStop(.otherCluster(cluster))
                    try pod?.memberHasStopped()
                case .repair(let damage, let canRun):
                    event = .repaired(try repair.repair(damage, canRun: canRun, opener, network, doorkeeper))
                case .replace(let damage):
                    let recorded: SelfReplacement.Recorded? = configuration.recorded ?? pod?.recorded(network)
                    event = .repaired(try repair.replace(damage, recorded, network, doorkeeper))
                case .open:
                    doorkeeper.suspended.end()
                    first = try entry.firstStart(of: configuration.directory, on: LinuxDisk(), network, doorkeeper)
                    let member: OpenedMember = try opener.open(first)
                    let status: MemberStatus = member.firstPublished.status
                    inspection = (status, member.storedMembers, member.settings.behavesAs)
                    event = .opened(cluster: status.clusterID, member: status.memberID, members: member.storedMembers)
                    opened = consume member
                case .inspectPeers(let check): if let inspection { event = try inspect(inspection, check) }
                case .serve:
                    try entry.endFirstStart()
                    if let member = opened.take() { return .serve(member, remotes: first.remotes) }
                case .restart: return .exit(ending.finish(ExitCode.restart))
                case .exitSuperseded(let suspension): return .exit(ending.report(supersession: suspension))
                case .fail(let failure) where failure.cause != .temporary && pod?.setAsideIfRemoved(network) == true:
                    return .exit(ending.finish(ExitCode.restart))
                case .fail(let failure): return .exit(ending.report(failure))
                }
            } catch { event = .failed(error) }
        }
    }

    private typealias Inspection = (status: MemberStatus, members: [MemberRecord], behavesAs: ClusterVersion)

    /// The queries overlap, so that a peer that is down costs one timeout. Its release is checked when it connects.
    private func inspect(_ own: Inspection, _ check: PeerCheck) throws(MemberFailure) -> MemberStartup.Event {
        doorkeeper.beginQueryingPeers()
        let verdict: EventLoopFuture<PeerCheck.Verdict> = network.run(check)
        let isSetAside: Bool = try pod?.mayRun(own.status, network) == false
        var problem: String?
        do throws(BootstrapRefusal) {
            try Bootstrap.check(network.versions(of: own.members.filter { $0.id != own.status.memberID }), fit: own.behavesAs)
        } catch { problem = "\(error)" }
        return .inspected((try? verdict.wait()) ?? .mayRun, isVolumeSetAside: isSetAside, releaseProblem: problem)
    }
}
