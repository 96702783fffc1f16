import Bytes
import ClientAPI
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

    let daemon: MemberDaemon
    let member: MemberThread
    let network: PeerNetwork

    func respond(to exchange: HTTPExchange) {
        let isValidated: Bool = exchange.request.method == "POST"
        let request: SuspendRequest? =
            isValidated ? (try? JSON(parsing: exchange.request.body)).flatMap(SuspendRequest.init) : nil
        member.background(on: exchange.connection.eventLoop) {
            RebuildResponse.json { () throws(RebuildError) in
                if isValidated, let problem = daemon.whyNextStartFails() { throw RebuildError(problem) }
                return try daemon.rebuildFiles.completing(RebuildReport(running: member.published), after: request)
            }
        }.assumeIsolated().whenComplete { result in
            let json: JSON? = try? result.get()
            if exchange.isOpen { exchange.respond(status: json == nil ? 503 : 200, json: json ?? .null) }
            if request != nil, json.flatMap(RebuildReport.init)?.suspension != nil { daemon.beginRestart() }
        }
    }

    /// Keeps asking the members that are not connected whether a new cluster has replaced this one. The timer ends with the event loop.
    func watch(on eventLoop: any EventLoop, isConnected: @escaping @Sendable (MemberID) -> Bool) {
        let record: RebuildRecord? = try? daemon.rebuildFiles.record()
        eventLoop.scheduleRepeatedAsyncTask(initialDelay: Self.watchInterval, delay: Self.watchInterval) { _ in
            let status: MemberStatus = member.published.status
            let absent: [MemberRecord] = status.membership.members.filter { $0.id != status.memberID && !isConnected($0.id) }
            return network.supersession(of: status, record, by: absent + (record?.missing(from: status.membership.members) ?? []))
                .flatMap { found in
                    guard let found else { return eventLoop.makeSucceededVoidFuture() }
                    return member.background(on: eventLoop) {
                        daemon.store(supersession: found)
                        daemon.end(
                            "stopping the member", found.explanation,
                            ExitCode.removed(startedAs: ProcessArguments.texts.first ?? ""),
                            isRepairable: false, advice: nil)
                    }
                }
        }
    }
}

extension PeerNetwork {
    /// nil unless the member responds with one.
    func rebuildReport(of member: MemberRecord) -> EventLoopFuture<RebuildReport?> {
        request("GET", RebuildReport.peerPath, to: member, timeout: .seconds(2)).map { response in
            (try? JSON(parsing: response.body)).flatMap(RebuildReport.init)
        }.recover { _ in nil }
    }

    /// nil unless one of `others` belongs to a cluster that has replaced this one.
    func supersession(of own: MemberStatus, _ record: RebuildRecord?, by others: [MemberRecord]) -> EventLoopFuture<Suspension?> {
        let findings: [EventLoopFuture<Suspension?>] = others.map { other in
            rebuildReport(of: other).map {
                $0.flatMap { Suspension(of: own.memberID, in: own.clusterID, origin: record?.id, supersededBy: $0, from: other) }
            }
        }
        return EventLoopFuture.whenAllSucceed(findings, on: eventLoop).map { $0.compactMap(\.self).first }
    }
}
