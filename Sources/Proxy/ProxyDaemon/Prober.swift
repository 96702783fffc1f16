import Addresses
import Balancing
import Bytes
import Configuration
import EtcdAPI
import EtcdClient
import GRPC
import HTTP
import NIOCore
import ProxyTransport
import TLS
import Telemetry

/// Looks at endpoints: asks members for their status over gRPC, or for their health pages over HTTP, or only connects. Confined to one
/// event loop.
final class Prober {
    let eventLoop: any EventLoop
    let security: MemberTransport
    let calls: OwnCalls
    /// Kept between HTTP probes, which would otherwise cost the member a handshake each.
    let healthConnections: HTTP1Pool<EndpointAddress> = HTTP1Pool(maximumIdle: 1)
    private let kind: ProbeKind
    private let pagePort: UInt16
    /// In tcp mode an endpoint may demand certificates that only clients have: that it answers at all is good news then.
    private let takesAnyAnswer: Bool
    private let isOwn: (EndpointAddress) -> EventLoopFuture<Bool>
    /// Endpoints that have answered and are not the proxy itself. A name may lead elsewhere by the next time it fails.
    private var foreign: Set<EndpointAddress> = []

    init(
        eventLoop: any EventLoop, kind: ProbeKind, pagePort: UInt16, takesAnyAnswer: Bool, connectTimeout: Duration?,
        security: MemberTransport, credentials: OwnCalls.Credentials?, logins: LoginSchedule<GRPCTarget>, log: Log,
        isOwn: @escaping (EndpointAddress) -> EventLoopFuture<Bool>
    ) {
        self.eventLoop = eventLoop
        self.security = security
        self.kind = kind
        self.pagePort = pagePort
        self.takesAnyAnswer = takesAnyAnswer
        self.isOwn = isOwn
        var configuration = HTTP2ClientConfiguration()
        configuration.limitConnecting(to: connectTimeout)
        configuration.pingTimeout = ConnectionTimeouts.response.duration
        let client = GRPCUnaryClient(
            output: LoopOutput(eventLoop: eventLoop), configuration: configuration, security: { security.http2($0.host) })
        calls = OwnCalls(eventLoop, client, credentials, logins, log)
    }

    // MARK: Probes

    func probe(_ address: EndpointAddress, _ timer: ProbeTimer) -> EventLoopFuture<ProbeResult> {
        eventLoop.assertInEventLoop()
        let asked = foreign.contains(address) ? eventLoop.makeSucceededFuture(false) : isOwn(address)
        return asked.assumeIsolated().flatMap { isOwn in isOwn ? self.ownAddress : self.look(address, timer) }.map { result in
            if case .answered = result { self.foreign.insert(address) } else { self.foreign.remove(address) }
            return self.refined(result, address, timer)
        }.nonisolated()
    }

    /// Adds what only the probe's connection knows.
    private func refined(_ result: ProbeResult, _ address: EndpointAddress, _ timer: ProbeTimer) -> ProbeResult {
        let connection: HTTP2ClientConnection? = calls.connection(to: GRPCTarget(address))
        return switch result {
        case .failed(.refused, let detail) where connection?.end?.kind == .connectFailed && connection?.wasAccepted == true:
            .failed(connection?.wasAnswered == true ? .rejected : .dropped, detail: detail)
        case .failed(.timedOut, let detail) where timer.isCutOff: .failed(.connectTimedOut, detail: detail)
        default: result
        }
    }

    private var ownAddress: EventLoopFuture<ProbeResult> {
        eventLoop.makeSucceededFuture(.failed(.ownAddress, detail: "this is the proxy's own listen address"))
    }

    private func look(_ address: EndpointAddress, _ timer: ProbeTimer) -> EventLoopFuture<ProbeResult> {
        if pagePort > 0, !address.isUnixSocket {
            return health(EndpointAddress(scheme: .http, host: address.host, port: pagePort), timer)
        }
        switch kind {
        case .http: return health(address, timer)
        case .tcp: return connect(address, timer)
        case .status, .automatic: return statusOrHealth(address, timer)
        }
    }

    private func statusOrHealth(_ address: EndpointAddress, _ timer: ProbeTimer) -> EventLoopFuture<ProbeResult> {
        let hasPages: Bool = kind == .automatic
        var refusal: GRPCUnaryReply?
        return status(address, timer, hasPages: hasPages) { refusal = $0 }.assumeIsolated().flatMap { [self] result in
            guard hasPages, case .failed(.garbled, _) = result else { return eventLoop.makeSucceededFuture(result) }
            // Not gRPC, or not for us: the health pages may be open to anyone.
            return health(address, timer)
        }.flatMap { [self] found in
            let result: ProbeResult = hasPages ? judge(found) : found
            guard let refusal, case .answered(let report) = result, report.clusterID == nil else {
                return eventLoop.makeSucceededFuture(result)
            }
            return identify(report, address, timer, requiresLogin: refusal.asksForUser)
        }.nonisolated()
    }

    /// Completes the report of a member that has refused `Status`. Recent releases of etcd allow that call only to root.
    private func identify(
        _ report: ProbeReport, _ address: EndpointAddress, _ timer: ProbeTimer, requiresLogin: Bool
    ) -> EventLoopFuture<ProbeResult> {
        calls.askForIdentity(GRPCTarget(address), timer).map { header in
            var completed: ProbeReport = report
            completed.clusterID = header?.clusterId
            completed.memberID = header?.memberId
            completed.requiresLogin = requiresLogin
            return .answered(completed)
        }
    }

    private func judge(_ result: ProbeResult) -> ProbeResult {
        // By TLS 1.3 a member asks for a certificate once the connection stands, so that it looks as if it were lost.
        guard takesAnyAnswer, case .failed(let failure, let detail) = result,
            failure == .security || failure == .garbled || detail.contains("certificate required")
        else { return result }
        return .answered(ProbeReport())
    }

    /// `hasPages`: there is another way to find out where the cluster does not tell its status to everybody.
    /// - Parameter onRefusal: Is called if the member refuses the proxy's user, or asks for one.
    private func status(
        _ address: EndpointAddress, _ timer: ProbeTimer, hasPages: Bool, onRefusal: @escaping (GRPCUnaryReply) -> Void
    ) -> EventLoopFuture<ProbeResult> {
        let target = GRPCTarget(address)
        let anonymously = { [calls] in calls.askAnonymously(target, timer).map(ProbeResult.init(anonymous:)) }
        if calls.awaitsLogin(at: target) { return anonymously() }
        var trailers = StatusTrailers()
        let reply = calls.call(target, .maintenanceStatus, [], timeout: timer.timeout, probe: timer) {
            trailers = StatusTrailers($0)
        }
        return reply.assumeIsolated().flatMap { [calls, eventLoop] reply in
            let result: ProbeResult = Self.result(reply, trailers, hasPages)
            if case .status(let status) = reply, reply.asksForUser || status.message == EtcdError.permissionDenied.message {
                onRefusal(reply)
            }
            guard reply.asksForUser else { return eventLoop.makeSucceededFuture(result) }
            return calls.postponesLogin(at: target) ? anonymously() : calls.askForHeartbeat(target, timer).map { $0 ?? result }
        }.nonisolated()
    }

    private static func result(_ reply: GRPCUnaryReply, _ trailers: StatusTrailers, _ hasPages: Bool) -> ProbeResult {
        switch reply {
        case .message(let bytes):
            guard let status = try? StatusResponse(decoding: bytes) else {
                return .failed(.garbled, detail: "malformed Status response")
            }
            var report = ProbeReport(status)
            (report.zone, report.membersDigest) = (trailers.zone, trailers.membersDigest)
            report.predecessors = trailers.predecessors
            return .answered(report)
        case .status(let status) where hasPages && reply.asksForUser:
            return .failed(.garbled, detail: "Status request failed: \(status.message)")
        // A Quorate member that is starting. Its health endpoint would say the same, on another connection.
        case .status(let status) where hasPages && status.code == .unavailable && status.message.hasPrefix("quorate: "):
            var report = ProbeReport()
            report.notReady = status.message
            report.isStarting = true
            return .answered(report)
        case .status(let status): return ProbeResult(status)
        case .failed(let failure, let detail): return .failed(ProbeFailure(failure, detail), detail: detail)
        }
    }

    private func connect(_ address: EndpointAddress, _ timer: ProbeTimer) -> EventLoopFuture<ProbeResult> {
        let handshake = security.http1(address)
        return timer.time(GRPCTarget(address).address.connect(on: eventLoop, within: timer.tcpLimit) { try handshake?($0) }).map {
            channel in
            channel.close(promise: nil)
            return .answered(ProbeReport())
        }.flatMapErrorThrowing { .failed(ProbeFailure($0), detail: "\($0)") }
    }

    // MARK: Members

    /// The cluster's members, or nil when the endpoint does not say. What it knows alone may be old: members that joined since would be
    /// forgotten for it.
    func members(_ address: EndpointAddress, timeout: Duration) -> EventLoopFuture<MemberListing?> {
        calls.call(
            GRPCTarget(address), .clusterMemberList, MemberListRequest(linearizable: true).encoded(),
            timeout: timeout
        ).map { reply in
            guard case .message(let bytes) = reply, let list = try? MemberListResponse(decoding: bytes), let header = list.header
            else { return nil }
            return MemberListing(clusterID: header.clusterId, members: list.members.map { MemberListing.Member($0) })
        }
    }

    func forget(_ address: EndpointAddress) {
        foreign.remove(address)
        calls.close(GRPCTarget(address))
    }
}

extension ProbeReport {
    /// Alarms are found in the status's error texts, as etcd 3.4 to 3.7 write them: `memberID:N alarm:CORRUPT `.
    init(_ status: StatusResponse) {
        self.init()
        clusterID = status.header?.clusterId
        memberID = status.header?.memberId
        revision = status.header?.revision
        leaderID = status.leader
        raftTerm = status.raftTerm
        appliedIndex = status.raftAppliedIndex
        isLearner = status.isLearner
        version = status.version
        notReady = status.errors.first {
            $0.hasPrefix(StatusResponse.stalledPrefix) || $0.hasPrefix(StatusResponse.lostDirectoryPrefix)
        }
        hasGoneBack = status.errors.contains { $0.hasPrefix(StatusResponse.goneBackPrefix) }
        writeProblem = Self.writeProblem(in: status.errors)
        for text in status.errors where Self.isAbout(memberID ?? 0, text) {
            if text.contains("CORRUPT") { alarms.insert(.corrupt) }
            if text.contains("NOSPACE") { alarms.insert(.noSpace) }
        }
    }

    /// An alarm against one member stops the writes at all.
    private static func writeProblem(in errors: [String]) -> String? {
        for alarm in ["CORRUPT", "NOSPACE"] where errors.contains(where: { $0.contains("alarm:" + alarm) }) {
            return alarm + " alarm"
        }
        let prefix: String = StatusResponse.writesFailPrefix
        return errors.first { $0.hasPrefix(prefix) }.map { String($0.dropFirst(prefix.count).prefix(100)) }
    }

    private static func isAbout(_ member: UInt64, _ alarm: String) -> Bool {
        guard let start = alarm.range(ofPrefix: "memberID:") else { return false }
        return UInt64(alarm[start...].prefix { $0.isNumber }) == member
    }
}

extension String {
    /// Where the text goes on after `prefix`, or nil if it begins otherwise.
    fileprivate func range(ofPrefix prefix: String) -> String.Index? {
        hasPrefix(prefix) ? index(startIndex, offsetBy: prefix.count) : nil
    }
}

extension ProbeResult {
    /// From the reply of ``OwnCalls/askAnonymously(_:_:)``.
    init(anonymous reply: GRPCUnaryReply) {
        var report = ProbeReport()
        report.isAnonymous = true
        switch reply {
        case .message(let bytes):
            let header = (try? WatchResponse(decoding: bytes))?.header
            (report.clusterID, report.memberID) = (header?.clusterId, header?.memberId)
            (report.revision, report.raftTerm) = (header?.revision, header?.raftTerm)
        case .status(let status) where status.message == EtcdError.noLeader.message: report.leaderID = 0
        case .status(let status) where status.message == EtcdError.notSupportedForLearner.message: report.isLearner = true
        case .status(let status) where status.message == EtcdError.corrupt.message: report.alarms = [.corrupt]
        case .status(let status): report.notReady = status.message
        case .failed(let failure, let detail):
            self = .failed(ProbeFailure(failure, detail), detail: detail)
            return
        }
        self = .answered(report)
    }

    /// A member that refuses to tell its status is there; which refusals say that it is not well, is in the code.
    init(_ status: GRPCStatus) {
        switch status.code {
        case .deadlineExceeded: self = .failed(.timedOut, detail: "request timed out")
        case .unavailable, .internal, .unknown, .resourceExhausted:
            self = .failed(.garbled, detail: "Status request failed: \(status.message)")
        case .unimplemented: self = .failed(.garbled, detail: "it does not serve the etcd API")
        default: self = .answered(ProbeReport())
        }
    }
}

extension ProbeFailure {
    init(_ failure: GRPCUnaryReply.Failure, _ detail: String) {
        switch failure {
        case .connectTimedOut: self = .connectTimedOut
        case .timedOut: self = .timedOut
        case .malformed, .connectionLost: self = .garbled
        case .connectFailed: self = .refused
        }
    }

    init(_ error: any Error) {
        switch (error as? HTTP1ClientError)?.cause ?? .error(error) {
        case .timedOut, .error(DialError.timedOut): self = .timedOut
        case .error(DialError.unknownHost): self = .unresolved
        case .closedByServer, .malformed, .responseTooLarge: self = .garbled
        case .error(is TLSError): self = .security
        default: self = .refused
        }
    }
}

extension MemberListing.Member {
    init(_ member: ClusterMember) {
        self.init(
            id: member.id, clientAddresses: member.clientURLs.compactMap { try? EndpointAddress(parsing: $0) })
    }
}
