import ClientAPI
import Configuration
import Daemon
import Host
import LinuxHost
import Member
import NIOCore
import Records
import StateMachine
import Telemetry

/// Reports conditions that last without causing events: a missing leader, requests that time out, a lost address, and history that nears the quota.
/// Confined to the peers' event loop.
final class MemberWarnings {
    /// Longer than a normal start or election.
    private static let leaderGrace: Instant.Span = .seconds(15)

    private let network: PeerNetwork
    private let log: Log
    /// The members to query while a joining member has no member list of its own.
    private let remotes: [MemberRecord]
    private let secondsToQuota: Gauge
    private let reminders: LinePace = LinePace(every: .seconds(60))
    private var leaderSeen: Instant = SystemClock.now()
    private var lastError: String?
    private var lastWarnings: [String] = []
    /// nil if the member compacts before history can fill the quota.
    private var forecast: HistoryForecast?

    /// The timer ends with the event loop.
    static func start(
        _ configuration: MemberConfiguration, _ log: Log, _ member: MemberThread, _ network: PeerNetwork, remotes: [MemberRecord],
        secondsToQuota: Gauge
    ) {
        network.eventLoop.execute {
            let warnings: NIOLoopBound = NIOLoopBound(
                MemberWarnings(configuration, log, network, remotes, secondsToQuota), eventLoop: network.eventLoop)
            network.eventLoop.repeatAligned(every: .seconds(1)) {
                let (published, now): (Published, Instant) = (member.published, SystemClock.now())
                warnings.value.checkLeader(published.status, now: now)
                warnings.value.logChanges(member.assessment)
                warnings.value.checkHistory(published, now: now)
                return nil
            }
            // A listener outlives its address without an error.
            network.eventLoop.scheduleRepeatedTask(initialDelay: .seconds(30), delay: .seconds(30)) { _ in
                guard let lost = LostAddress(configuration) else { return }
                log.warn("other hosts cannot connect to this member", ["reason": .string(lost.advice)])
            }
        }
    }

    private init(
        _ configuration: MemberConfiguration, _ log: Log, _ network: PeerNetwork, _ remotes: [MemberRecord],
        _ secondsToQuota: Gauge
    ) {
        self.network = network
        self.secondsToQuota = secondsToQuota
        self.log = log
        self.remotes = remotes
        let automatic: Configuration.AutoCompaction? = configuration.autoCompaction
        forecast = automatic == nil && configuration.nospaceAutoCompact ? nil : HistoryForecast(automatic: automatic)
    }

    private func checkLeader(_ status: MemberStatus, now: Instant) {
        if status.hasLeader { leaderSeen = now }
        guard now - leaderSeen >= Self.leaderGrace, reminders.next() != nil else { return }
        let voters: [MemberRecord] = (status.membership.members.isEmpty ? remotes : status.membership.members).filter {
            !$0.isLearner
        }
        // A new request gives the present reason, which may differ from the one that ended the connection.
        let reasons: [EventLoopFuture<String>] = voters.filter { $0.id != status.memberID }.map { voter in
            let name: String = status.name(of: voter.id)
            let own: UInt64 = status.clusterID
            return network.clusterID(of: voter).map { id in
                id == own
                    ? "\(name): responds"
                    : "\(name): cluster ID mismatch: it has \(MemberIdentity.text(id)), this member \(MemberIdentity.text(own))"
            }.recover { "\(name): \($0)" }
        }
        let elapsed: Duration = .seconds(Int64((now - leaderSeen).seconds))
        EventLoopFuture.whenAllSucceed(reasons, on: network.eventLoop).whenSuccess { [log] reasons in
            log.warn(
                "this member has no leader; writes fail until a quorum of voters is connected",
                [
                    "for": .duration(elapsed), "quorum": .int(voters.count / 2 + 1), "voters": .int(voters.count),
                    "other-voters": .strings(reasons),
                ])
        }
    }

    private func logChanges(_ assessment: MemberAssessment) {
        let error: String? = assessment.statusError
        if exchange(&lastError, with: error) != error {
            if let error { log.warn("requests do not complete at this member", ["reason": .string(error)]) }
            if assessment.problem == nil, error == nil { log.info("requests complete again at this member") }
        }
        let warnings: [String] = assessment.warnings
        for warning in warnings where !lastWarnings.contains(warning) {
            log.warn("the cluster needs attention", ["reason": .string(warning)])
        }
        lastWarnings = warnings
    }

    private func checkHistory(_ published: Published, now: Instant) {
        let status: MemberStatus = published.status
        // Until a member is ready it replays or fetches old writes, at a rate that is not the clients'.
        guard status.isReady, let quota = status.quota else { return }
        let sample: HistoryForecast.Sample = .init(
            time: now, revision: published.view.currentRevision, compactRevision: published.view.compactRevision,
            keyCount: status.keyCount, bytesInUse: status.pageFileSizeInUse)
        secondsToQuota.set(forecast?.update(sample, freeBytes: quota - status.pageFileSizeInUse) ?? 0)
    }
}
