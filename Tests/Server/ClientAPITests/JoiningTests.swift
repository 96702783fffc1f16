import EtcdAPI
import GRPC
import HTTP
import HTTPTestKit
import NIOCore
import NIOEmbedded
import Telemetry
import Testing

@testable import ClientAPI
@testable import Member

/// What is answered by whom before there is anything to answer from.
@Suite struct JoiningTests {
    private let port: ScriptedMember
    private let metrics: MemberMetrics

    init() throws {
        port = try ScriptedMember()
        let registry = MetricsRegistry()
        metrics = MemberMetrics(registry, etcdVersion: "3.6.14", version: "1", methods: [], grpcShards: 1, extensive: false)
    }

    private func connect(_ listener: HealthRouter.Listener) throws -> TestConnection {
        let pages = HealthPages.of(port)
        return try TestConnection { loop in
            let link = LoopMember(index: 0, port: port, eventLoop: loop.eventLoop, salt: 1)
            return ServerApplication(
                http2: StartingPages.application(loop).http2, http1: HealthRouter(pages, member: link, listener: listener))
        }
    }

    private func get(_ target: String, _ connection: TestConnection) -> String {
        connection.send(Array("GET \(target) HTTP/1.1\r\nhost: x\r\n\r\n".utf8))
        return String(decoding: connection.takeOutput(), as: UTF8.self)
    }

    private func status(_ answer: String) -> Int? { Int(answer.dropFirst(9).prefix(3)) }

    private func set(hasJoined: Bool) {
        port.state.withLock { state in
            var status = state.published.status
            status.hasJoined = hasJoined
            state.published = Published(view: state.published.view, status: status)
        }
    }

    /// A probe that ended the process would keep it from ever joining; whoever asks for service is told that there is none.
    @Test(arguments: [HealthRouter.Listener.client, .metrics])
    func whoJoinsLivesAndIsNotReady(listener: HealthRouter.Listener) throws {
        set(hasJoined: false)
        let connection = try connect(listener)
        for target in ["/livez", "/livez?verbose", "/health?serializable=true", "/health?exclude=NOSPACE&serializable=true"] {
            #expect(status(get(target, connection)) == 200, "\(target)")
        }
        for target in ["/readyz", "/readyz/linearizable_read", "/health"] {
            let answer = get(target, connection)
            #expect(status(answer) == 503 && answer.contains("has not joined its cluster yet"), "\(target): \(answer)")
        }
        #expect(port.requests.isEmpty, "nothing that would only be answered after seconds")
        set(hasJoined: true)
        for target in ["/readyz", "/health"] { #expect(status(get(target, connection)) == 200, "\(target)") }
    }

    /// Clients that know etcd's fields may insist on them.
    @Test func onlyOtherMembersAreToldWhatThisOneIs() throws {
        #expect(try get("/version", connect(.peer)).contains("\"quorate\":\"1\""))
        let answer = try get("/version", connect(.client))
        #expect(answer.hasSuffix(#"{"etcdserver":"3.6.14","etcdcluster":"not_decided","storage":"unknown"}"#))
    }

    /// Reading a long log may take minutes.
    @Test func beforeThereIsAMemberTheProcessLives() throws {
        let connection = try TestConnection { StartingPages.application($0) }
        for target in ["/livez", "/health?serializable=true"] { #expect(status(get(target, connection)) == 200, "\(target)") }
        for target in ["/readyz", "/health", "/members", "/version", "/raft/stream/message/1", "/metrics"] {
            #expect(status(get(target, connection)) == 503, "\(target)")
        }
        let calls = try TestConnection { StartingPages.application($0) }
        for procedure in Procedure.allCases {
            let id = calls.client.call("/\(procedure.service)/\(procedure.method)", [[]])
            calls.exchange()
            #expect(calls.client.responses[id]?.grpcStatus == 14, "\(procedure)")
        }
    }

    private func connectForCalls() throws -> TestConnection {
        try TestConnection { loop in
            let link = LoopMember(index: 0, port: port, eventLoop: loop.eventLoop, salt: 1)
            let counts = LoopCounts(metrics)
            let watches = WatchService(member: link, eventLoop: loop.eventLoop, counts: counts, settings: .init())
            let router = ClientRouter(
                member: link, watches: watches, limits: ClientLimits(), metrics: ClientMetrics(metrics, counts),
                passwords: .quick, wallSeconds: { 0 }, random: { 1 },
                onStart: { _, _ in })
            return ServerApplication(http2: GRPCDispatcher(router: router, http: nil, loop: loop), http1: nil)
        }
    }

    private func set(hold: ServiceHold?) {
        port.state.withLock { state in
            var status = state.published.status
            status.startupHold = hold
            state.published = Published(view: state.published.view, status: status)
        }
    }

    private func wait(_ amount: TimeAmount, _ connection: TestConnection) {
        connection.advance(by: .nanoseconds(amount.nanoseconds))
        connection.exchange()
    }

    @Test(arguments: [ServiceHold.joining, .replaying])
    func everyCallButHealthChecksWaitsAndThenFails(hold: ServiceHold) throws {
        set(hold: hold)
        let connection = try connectForCalls()
        let ids = Procedure.allCases.filter { $0.service != "grpc.health.v1.Health" }.map {
            connection.client.call("/\($0.service)/\($0.method)", [[]])
        }
        let check = connection.client.call("/grpc.health.v1.Health/Check", [[]])
        connection.exchange()
        #expect(connection.client.responses[check]?.grpcStatus == 0)
        wait(HeldCalls.longestWait - .milliseconds(10), connection)
        #expect(ids.allSatisfy { connection.client.responses[$0]?.grpcStatus == nil })
        wait(.milliseconds(20), connection)
        for id in ids {
            let response = connection.client.responses[id]
            #expect(response?.grpcStatus == 14 && response?.grpcMessage?.contains(hold.reason) == true)
        }
        #expect(port.requests.isEmpty)
    }

    @Test func aCallIsServedAsSoonAsItsHoldEnds() throws {
        set(hold: .replaying)
        let connection = try connectForCalls()
        let status = connection.client.call("/etcdserverpb.Maintenance/Status", [[]])
        let range = connection.client.call("/etcdserverpb.KV/Range", [RangeRequest(key: [1], serializable: true).encoded()])
        connection.exchange()
        set(hold: .verifying)
        wait(.milliseconds(10), connection)
        #expect(connection.client.responses[status]?.grpcStatus == 0 && connection.client.responses[range]?.grpcStatus == nil)
        set(hold: nil)
        wait(.milliseconds(10), connection)
        #expect(connection.client.responses[range]?.grpcStatus == 0)
    }

    @Test func waitingCallsFailAsSoonAsTheDataIsFoundDamaged() throws {
        set(hold: .verifying)
        let connection = try connectForCalls()
        let range = connection.client.call("/etcdserverpb.KV/Range", [RangeRequest(key: [1]).encoded()])
        connection.exchange()
        set(hold: .damaged)
        wait(.milliseconds(10), connection)
        #expect(connection.client.responses[range]?.grpcStatus == 14)
    }

    @Test func waitingCallsAreLimitedInBytes() throws {
        set(hold: .replaying)
        let connection = try connectForCalls()
        let put = PutRequest(key: [1], value: [UInt8](repeating: 1, count: 1 << 20)).encoded()
        let ids = (0..<34).map { _ in
            defer { connection.exchange() }
            return connection.client.call("/etcdserverpb.KV/Put", [put])
        }
        #expect(ids.count { connection.client.responses[$0]?.grpcStatus == 14 } == 3)
        set(hold: nil)
        wait(.milliseconds(10), connection)
        #expect(port.requests.count == 31)
    }
}
