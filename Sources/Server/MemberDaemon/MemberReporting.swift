import Bytes
import ClientAPI
import Configuration
import Daemon
import Glibc
import LinuxHost
import Member
import NIOCore
import Synchronization
import Telemetry

extension ServiceNotifier {
    /// A long start tells systemd how far it is, so that it is not taken for a hung one.
    func report(_ progress: OpeningProgress) {
        switch progress {
        case .replayed(let progress):
            post(
                .progress("reading the write-ahead log: segment \(progress.segment), \(ByteSize.binary(Int64(progress.offset)))"))
        case .scanned(let bytes): post(.progress("searching a file for damage: \(ByteSize.binary(Int64(bytes)))"))
        case .indexed(let revisions): post(.progress("building the key index: \(revisions) revisions"))
        }
    }

    /// From now on systemd is told how the member does, and its watchdog that every loop runs.
    func observe(
        _ member: MemberThread, _ pages: PageThread, _ group: any EventLoopGroup, peers: any EventLoop,
        _ instruments: Instruments, _ readyWhen: ReadyWhen
    ) {
        let boundsWait: Bool = readyWhen == .auto && NotifySocket.isOwnUnit
        var loops = [
            WatchedLoop(member.inbox.pulse) { member.inbox.nudge() },
            WatchedLoop(pages.pulse) { pages.nudge() },
        ]
        let clients = group.makeIterator().enumerated().map { ("event loop \($0.offset)", $0.element) }
        for (name, eventLoop) in clients + [("peer event loop", peers)] {
            let pulse = LoopPulse(name)
            loops.append(WatchedLoop(pulse) { eventLoop.execute { pulse.beat() } })
        }
        let rate = EventRate()
        observe(loops) { [certificates = instruments.certificates, metrics = instruments.metrics] in
            let assessment: MemberAssessment = member.assessment
            var line: StatusLine = MemberStatusLine(
                assessment: assessment, revision: member.published.view.currentRevision,
                cluster: member.clusterHealth(assessment),
                headline: assessment.headline(usesCertificates: !certificates.current.isEmpty),
                requestsPerSecond: rate.next(metrics.grpc.callsStarted, SystemClock.now())
            ).line.adding(certificates.summary)
            // A first start keeps waiting, because `init` and `join` take its end for their success.
            line.awaitsOthers = boundsWait && assessment.status.hasJoined && !assessment.status.hasLeader
            return line
        }
    }
}
