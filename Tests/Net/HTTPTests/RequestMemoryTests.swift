import Budget
import HTTPTestKit
import Testing

@testable import HTTP

@Suite struct RequestMemoryTests {
    private func connect(_ router: any HTTPRouter, _ change: (inout ServerConfiguration) -> Void) throws -> TestConnection {
        var configuration = ServerConfiguration()
        change(&configuration)
        return try TestConnection(configuration) {
            ServerApplication(http2: HTTPOverHTTP2(router: router, loop: $0), http1: router)
        }
    }

    @Test func largeHeaderFieldsOfOneConnectionAreBounded() throws {
        let router = ScriptedRouter { _ in }
        let connection = try connect(router) { $0.http2.connectionHeaderLimit = 25_000 }
        let fields = [("x", String(repeating: "y", count: 10_000))]
        let large = (0..<3).map { _ in connection.client.request("GET", "/large", fields) }
        _ = connection.client.request("GET", "/small")
        connection.exchange()
        #expect(router.exchanges.map(\.request.path) == ["/large", "/large", "/small"])
        #expect(connection.client.responses[large[2]]?.status == "429")
        connection.client.reset(large[0])
        _ = connection.client.request("GET", "/later", fields)
        connection.exchange()
        #expect(router.exchanges.last?.request.path == "/later")
    }

    @Test func aBodyOverHTTP1IsChargedUntilItIsAnswered() throws {
        let router = ScriptedRouter { _ in }
        let budget = MemoryBudget(total: 1 << 20)
        let connection = try connect(router) { $0.budget = budget }
        func post(_ count: Int) {
            connection.send(Array("POST / HTTP/1.1\r\nhost: x\r\ncontent-length: \(count)\r\n\r\n".utf8))
            for _ in 0..<count / 10_000 { connection.send([UInt8](repeating: 1, count: 10_000)) }
        }
        post(100_000)
        let exchange = try #require(router.exchanges.first)
        #expect((100_000..<101_000).contains(exchange.connection.account.held))
        exchange.respond(status: 200)
        #expect(exchange.connection.account.held == 0)
        _ = connection.takeOutput()
        post(300_000)
        #expect(connection.takeOutput().starts(with: "HTTP/1.1 429 ".utf8))
        #expect(router.exchanges.count == 1 && budget.used == 0)
    }

    @Test(arguments: [(16_384, true), (100, false)]) func aSlowBodyHasTimeWhileItMakesProgress(piece: Int, arrives: Bool) throws {
        let router = ScriptedRouter { _ in }
        let (old, new) = (try connect(router) { _ in }, try connect(router) { _ in })
        old.send(Array("POST / HTTP/1.1\r\nhost: x\r\ncontent-length: \(3 * piece)\r\n\r\n".utf8))
        new.send(clientPreface + frame(FrameType.headers, flags: 4, stream: 1, getHeaderBlock))
        for flags: UInt8 in [0, 0, 1] {
            for connection in [old, new] { connection.advance(by: .seconds(20)) }
            old.send([UInt8](repeating: 1, count: piece))
            new.send(frame(FrameType.data, flags: flags, stream: 1, [UInt8](repeating: 1, count: piece)))
        }
        #expect(router.exchanges.count == (arrives ? 2 : 0))
    }

    @Test func aBodyOverHTTP2ThatDoesNotFitIsRefused() throws {
        let budget = MemoryBudget(total: 1 << 20)
        let connection = try connect(ScriptedRouter.echoing()) { $0.budget = budget }
        let id = connection.client.request("POST", "/", body: [UInt8](repeating: 1, count: 300_000))
        connection.exchange()
        for _ in 0..<4 { connection.advance(by: .milliseconds(250)) }
        connection.exchange()
        #expect(connection.client.responses[id]?.status == "429" && budget.used == 0)
    }

    @Test func aFewUnsentBytesDoNotKeepTheMemoryOfALongResponse() {
        let output = StreamOutput()
        defer { output.free() }
        _ = output.write { $0.append(repeating: 1, count: 8 << 20) }
        while output.count > 1 { output.removeFirst(min(16_384, output.count - 1)) { _ in } }
        #expect(output.footprint <= 1 << 20)
    }
}
