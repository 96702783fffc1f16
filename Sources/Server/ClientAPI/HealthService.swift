import Bytes
import EtcdAPI
import GRPC
import Member
import MemberControl

/// `grpc.health.v1.Health`. A member whose quota is full still serves, because clients have to delete keys through it.
final class HealthService {
    private typealias ServingStatus = HealthCheckResponse.ServingStatus

    private let member: LoopMember
    private var watchers: [ObjectIdentifier: (stream: GRPCStream, last: ServingStatus, service: String)] = [:]
    private lazy var checks = UnaryHandler(HealthCheckRequest.self) { [unowned self] in check($0, $1) }
    private lazy var lists = UnaryHandler(HealthListRequest.self) { [unowned self] in list($0, $1) }
    private lazy var watches: any GRPCStreamHandler = WatchHandler(self)

    init(_ member: LoopMember) { self.member = member }

    func handler(_ procedure: Procedure) -> (any GRPCStreamHandler)? {
        switch procedure {
        case .healthCheck: checks
        case .healthList: lists
        case .healthWatch: watches
        default: nil
        }
    }

    private func status(of service: String) -> ServingStatus {
        guard service.isEmpty else { return .serviceUnknown }
        return member.port.assessment.verdict <= .full ? .serving : .notServing
    }

    private func check(_ request: HealthCheckRequest, _ stream: GRPCStream) {
        let status = status(of: request.service)
        if status == .serviceUnknown { return stream.finish(GRPCStatus(.notFound, "unknown service")) }
        stream.answer(HealthCheckResponse(status: status))
    }

    private func list(_ request: HealthListRequest, _ stream: GRPCStream) {
        stream.answer(HealthListResponse(statuses: [.init(response: HealthCheckResponse(status: status(of: "")))]))
    }

    /// Tells watchers whose answer has changed; called after each published state, and from time to time as a stalled
    /// member publishes none.
    func advance() {
        for (key, watcher) in watchers {
            let now = status(of: watcher.service)
            guard now != watcher.last else { continue }
            watchers[key]?.last = now
            watcher.stream.send { HealthCheckResponse(status: now).encode(into: &$0) }
        }
    }

    private final class WatchHandler: GRPCStreamHandler {
        private unowned let service: HealthService

        init(_ service: HealthService) { self.service = service }

        func received(_ message: UnsafeRawBufferPointer, on stream: GRPCStream) {
            let request: HealthCheckRequest
            do { request = try HealthCheckRequest(decoding: message) } catch { return stream.refuseMalformed(error) }
            let status = service.status(of: request.service)
            service.watchers[ObjectIdentifier(stream)] = (stream, status, request.service)
            stream.send { HealthCheckResponse(status: status).encode(into: &$0) }
        }

        func closed(_ stream: GRPCStream) { service.watchers[ObjectIdentifier(stream)] = nil }
    }
}
