import Activity
import Bytes
import ClientAPI
import Configuration
import Daemon
import HTTP
import LinuxHost
import Member
import NIOCore
import Raft
import Rebuild
import Records
import Telemetry

/// A running member's part in `quorate recover` and `quorate restore`.
struct RebuildService: Sendable {
    private static let watchInterval: TimeAmount = .seconds(5)
    fileprivate static let instance: String = String(SystemRandom.number(), radix: 16)

    let configuration: MemberConfiguration
    let ending: MemberEnding
    let member: MemberThread
    let network: PeerNetwork
    let audit: AuditLog

    func respond(to exchange: HTTPExchange) {
        let isValidated: Bool = exchange.request.method == "POST"
        let request: SuspendRequest? =
            isValidated ? (try? JSON(parsing: exchange.request.body)).flatMap(SuspendRequest.init) : nil
        member.background(on: exchange.connection.eventLoop) {
            RebuildResponse.json { () throws(RebuildError) in
                if isValidated, let problem = ending.restarter.whyNextStartFails(member.published.status) {
                    throw RebuildError(problem)
                }
                return try configuration.rebuildFiles.completing(
                    RebuildReport(running: member.published, instance: Self.instance), after: request)
            }
        }.assumeIsolated().whenComplete { result in
            let json: JSON? = try? result.get()
            if exchange.isOpen { exchange.respond(status: json == nil ? 503 : 200, json: json ?? .null) }
            guard request != nil, json.flatMap(RebuildReport.init)?.suspension != nil else { return }
            audit.record(AuditedAction("Member/Suspend", from: exchange))
            ending.restartOnRequest()
        }
    }

    /// Repeats the ``PeerCheck``. The timer ends with the event loop.
    func watch(on eventLoop: any EventLoop, isConnected: @escaping @Sendable (MemberID) -> Bool) {
        let record: RebuildRecord? = try? configuration.rebuildFiles.record()
        eventLoop.scheduleRepeatedAsyncTask(initialDelay: Self.watchInterval, delay: Self.watchInterval) { _ in
            let status: MemberStatus = member.published.status
            let check: PeerCheck = PeerCheck(
                cluster: status.clusterID, member: status.memberID, members: status.membership.members, record: record,
                process: PeerCheck.Process(configuration, isServing: true), isConnected: isConnected)
            return network.run(check).flatMap { verdict in
                verdict == .mayRun
                    ? eventLoop.makeSucceededVoidFuture() : member.background(on: eventLoop) { ending.end(after: verdict) }
            }
        }
    }
}

extension PeerCheck.Process {
    /// nil without a `pki-dir`: such a member's settings need not name its own peer URLs.
    init?(_ configuration: MemberConfiguration, isServing: Bool) {
        guard !configuration.pkiDirectory.isEmpty else { return nil }
        // A clone that listens on all interfaces starts without a move. Before it serves, a member would wait for its own response.
        let listened: [String] = configuration.listenPeerURLs.map(\.host)
        let certain: [EndpointURL] = configuration.initialAdvertisePeerURLs.filter { !isServing || listened.contains($0.host) }
        self.init(instance: RebuildService.instance, peerURLs: certain.map(\.description))
    }
}

extension PeerNetwork {
    /// nil unless the member responds with one.
    func rebuildReport(of member: MemberRecord) -> EventLoopFuture<RebuildReport?> {
        request("GET", RebuildReport.peerPath, to: member, timeout: .seconds(2)).map { response in
            (try? JSON(parsing: response.body)).flatMap(RebuildReport.init)
        }.recover { _ in nil }
    }

    func run(_ check: PeerCheck) -> EventLoopFuture<PeerCheck.Verdict> {
        EventLoopFuture.whenAllSucceed(check.targets.map(rebuildReport), on: eventLoop).flatMap { [self] reports in
            var check: PeerCheck = check
            return check.handle(reports).map(eventLoop.makeSucceededFuture) ?? run(check)
        }
    }
}
