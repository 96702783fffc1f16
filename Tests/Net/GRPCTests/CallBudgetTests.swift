import Budget
import HTTP
import HTTPTestKit
import Synchronization
import Testing

@testable import GRPC

/// A budget of 16 MiB: a connection is slowed at 2 MiB and refused at 4 MiB.
@Suite final class CallBudgetTests: Sendable {
    private final class Events: Sendable {
        let all = Mutex<[LimitEvent]>([])
    }

    private let path = "/test.Echo/Call"
    private let events = Events()
    private let budget: MemoryBudget

    init() { budget = MemoryBudget(total: 16 << 20) { [events] event in events.all.withLock { $0.append(event) } } }

    private var actions: Set<LimitEvent.Action> { Set(events.all.withLock { $0.map(\.action) }) }

    private func connect(_ service: ScriptedService, client: HTTP2TestClient = HTTP2TestClient()) throws -> GRPCTestConnection {
        let test = try GRPCTestConnection(service, client: client) { $0.budget = budget }
        test.exchange()
        return test
    }

    private func bytes(_ count: Int) -> [UInt8] { [UInt8](repeating: 1, count: count) }

    private func account(_ service: ScriptedService) throws -> ClientAccount {
        try #require(service.streams.lazy.compactMap(\.connection).first).account
    }

    @Test func largeRequestsWaitAndSmallOnesPass() throws {
        let service = ScriptedService()
        var unanswered: [GRPCStream] = []
        service.message = { stream, message in if message.count == 1 { stream.finish() } else { unanswered.append(stream) } }
        let test = try connect(service)
        let large = (0..<16).map { _ in test.client.call(path, [bytes(300_000)]) }
        test.exchange()
        let account = try account(service)
        #expect((1..<8).contains(unanswered.count) && account.held < 3 << 20)
        let small = test.client.call(path, [[1]])
        test.exchange()
        #expect(test.response(small).grpcStatus == 0)
        while let stream = unanswered.popLast() {
            stream.finish()
            test.exchange()
        }
        #expect(large.allSatisfy { test.response($0).grpcStatus == 0 })
        #expect(actions == [.slowed] && account.held == 0)
    }

    @Test(arguments: [20_000, 70_000]) func manyRequestsThatExceedTheAllowanceTogetherAllSucceed(size: Int) throws {
        let service = ScriptedService()
        service.message = { stream, _ in stream.finish() }
        let test = try connect(service)
        let ids = (0..<300).map { _ in test.client.call(path, [bytes(size)]) }
        test.exchange()
        #expect(ids.allSatisfy { test.response($0).grpcStatus == 0 })
        test.connection.advance(by: .milliseconds(250))
        test.exchange()
        #expect(test.client.serverSettings[4] == 65_535, "the initial window is restored")
    }

    @Test func anErrorAfterTheRequestWasAppliedSaysSo() throws {
        let service = ScriptedService()
        service.message = { stream, message in
            if message == [1] { stream.noteApplied() }
            stream.finish(GRPCStatus(.resourceExhausted, "too large"))
        }
        let test = try connect(service)
        let applied = test.client.call(path, [[1]])
        test.exchange()
        let refused = test.client.call(path, [[2]])
        test.exchange()
        #expect(test.response(applied).grpcStatus == 9 && test.response(refused).grpcStatus == 8)
        #expect(test.response(applied).grpcMessage?.hasPrefix("the request was applied and must not be repeated") == true)
    }

    @Test func waitingRequestsContinueWhenTheAccountFallsWithoutTraffic() throws {
        let service = ScriptedService.unary()
        let test = try connect(service)
        _ = test.client.call(path, [], ends: false)
        test.exchange()
        let account = try account(service)
        account.add(3_580_000)
        let id = test.client.call(path, [bytes(100_000)])
        test.exchange()
        #expect(service.messages.isEmpty)
        account.add(-3_580_000)
        test.connection.advance(by: .milliseconds(250))
        test.exchange()
        #expect(test.response(id).grpcStatus == 0)
    }

    /// As watchers do, whose memory does not fall by waiting.
    @Test(arguments: [(3 << 20, 0), (4 << 20, 8)])
    func whatElseTheConnectionHoldsStallsNoRequest(held: Int, status: Int) throws {
        let service = ScriptedService.unary()
        let test = try connect(service)
        _ = test.client.call(path, [], ends: false)
        test.exchange()
        try account(service).add(held)
        let (large, small) = ((0..<2).map { _ in test.client.call(path, [bytes(100_000)]) }, test.client.call(path, [[1]]))
        test.exchange()
        #expect(large.map { test.response($0).grpcStatus } == [status, status])
        #expect(test.response(small).grpcStatus == 0)
    }

    @Test func anUploadThatNeverEndsDelaysTheNextByASecond() throws {
        let service = ScriptedService.unary()
        let test = try connect(service)
        let start = Array(framed(bytes(2_000_000)).prefix(100))
        _ = test.client.request("POST", path, [("content-type", "application/grpc")], body: start, ends: false)
        let id = test.client.call(path, [bytes(200_000)])
        test.exchange()
        #expect(service.messages.isEmpty)
        for _ in 0..<4 { test.connection.advance(by: .milliseconds(250)) }
        test.exchange()
        #expect(test.response(id).grpcStatus == 0)
    }

    @Test func aMessageIsChargedOnceWhileItsHandlerKeepsIt() throws {
        for handlerCharges in [false, true] {
            let service = ScriptedService()
            service.message = { stream, message in if handlerCharges { stream.connection?.account.add(message.count) } }
            let test = try connect(service)
            _ = test.client.call(path, [bytes(100_000)])
            test.exchange()
            #expect((100_000..<104_000).contains(try account(service).held))
        }
    }

    @Test func tooManyOpenStreamsAreRefused() throws {
        let service = ScriptedService()
        let test = try connect(service)
        let ids = (0..<2_000).map { _ in test.client.call(path, [], ends: false) }
        test.exchange()
        #expect((1_500..<2_000).contains(service.streams.count) && actions == [.refused])
        #expect(test.response(ids[1_999]).grpcMessage == "grpc: the connection holds too much of the server's memory")
        let account = try account(service)
        test.connection.lose()
        #expect(account.held == 0 && budget.used == 0)
    }

    /// Each writes when it may, as a watch does.
    private func writers(_ size: Int) -> ScriptedService {
        let service = ScriptedService()
        var served: Set<ObjectIdentifier> = []
        service.drain = { [self] stream in
            if stream.isWritable, served.insert(ObjectIdentifier(stream)).inserted { stream.send { $0.append(bytes(size)) } }
        }
        return service
    }

    @Test func writersPauseUntilTheClientReads() throws {
        let service = writers(200_000)
        let test = try connect(service)
        let ids = (0..<30).map { _ in test.client.call(path, [[1]], ends: false) }
        test.exchange()
        service.streams.forEach(service.drain)
        #expect(try account(service).held < 2_400_000)
        test.exchange()
        #expect(ids.allSatisfy { test.response($0).body.count == 200_005 })
        #expect(actions == [.slowed])
    }

    @Test func streamsThatAreNotReadStopRequestsForASecondAndAreCancelledAfterFive() throws {
        let service = writers(1_200_000)
        let test = try connect(service, client: HTTP2TestClient(window: 1_000, readsFreely: false))
        let ids = (0..<2).map { _ in test.client.call(path, [[1]], ends: false) }
        test.exchange()
        service.streams.forEach(service.drain)
        _ = test.client.call(path, [[2]])
        test.exchange()
        func tick(_ count: Int) {
            for _ in 0..<count { test.connection.advance(by: .milliseconds(250)) }
            test.exchange()
        }
        tick(3)
        #expect(service.messages.count == 2)
        tick(1)
        #expect(service.messages.count == 3)
        tick(15)
        #expect(service.ends.isEmpty)
        tick(1)
        #expect(ids.compactMap { test.response($0).closeCode } == [HTTP2ErrorCode.enhanceYourCalm])
    }

    @Test func aPausedClientKeepsItsStreamsForAMinute() throws {
        let service = writers(1_200_000)
        let test = try connect(service, client: HTTP2TestClient(window: 1_000, readsFreely: false))
        for _ in 0..<2 { _ = test.client.call(path, [[1]], ends: false) }
        test.exchange()
        service.streams.forEach(service.drain)
        test.connection.advance(by: .seconds(59))
        #expect(service.ends.isEmpty)
        test.connection.advance(by: .seconds(1))
        #expect(service.ends.count == 1)
    }

    @Test func oneLongResponseIsNeverRefusedButOthersBesideItAre() throws {
        let service = ScriptedService()
        let test = try connect(service)
        let ids = (0..<3).map { _ in test.client.call(path, [[1]]) }
        test.exchange()
        for (stream, sizes) in zip(service.streams, [[5 << 20, 100_000], [100_000], [100]]) {
            for size in sizes { stream.send { $0.append(repeating: 1, count: size) } }
            stream.finish()
        }
        test.exchange()
        #expect(ids.map { test.response($0).grpcStatus } == [0, 8, 0])
    }

    @Test func aNearlyFullBudgetCancelsTheLargestStream() throws {
        let service = ScriptedService()
        let test = try connect(service, client: HTTP2TestClient(window: 1_000, readsFreely: false))
        let ids = (0..<2).map { _ in test.client.call(path, [[1]]) }
        test.exchange()
        service.streams[0].send { $0.append(repeating: 1, count: 100_000) }
        service.streams[1].send { $0.append(repeating: 1, count: 5 << 20) }
        test.exchange()
        #expect(service.ends.isEmpty)
        budget.add(10 << 20)
        test.exchange()
        #expect(ids.map { test.response($0).closeCode } == [nil, HTTP2ErrorCode.enhanceYourCalm])
        #expect(actions.contains(.cancelled) && !budget.isNearlyFull && test.connection.isOpen)
    }
}
