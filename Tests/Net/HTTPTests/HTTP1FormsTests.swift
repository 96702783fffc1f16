import HTTPTestKit
import NIOCore
import NIOPosix
import Testing

@testable import HTTP

/// Requests over HTTP/1 in the forms in which health checks, scripts and libraries send them.
@Suite struct HTTP1FormsTests {
    private func connect(_ router: ScriptedRouter = .echoing()) throws -> TestConnection {
        try TestConnection { _ in ServerApplication(http2: ScriptedSink(), http1: router) }
    }

    private func ask(_ connection: TestConnection, _ text: String) -> String {
        connection.send(Array(text.utf8))
        return String(decoding: connection.takeOutput(), as: UTF8.self)
    }

    // MARK: Offers of other protocols

    /// What Java's HttpClient adds by default, and others of the kind.
    private static let offers = [
        "Connection: Upgrade, HTTP2-Settings\r\nHTTP2-Settings: AAEAAEAAAAIAAAABAAMAAABkAAQBAAAAAAUAAEAA\r\nUpgrade: h2c\r\n",
        "connection: keep-alive,  upgrade \r\nupgrade: websocket\r\n", "Upgrade: TLS/1.0\r\nConnection: close-not, UPGRADE\r\n",
        "Upgrade: h2c\r\n", "Upgrade:\r\nConnection: Upgrade\r\n", "Connection: up grade\r\nUpgrade: h2c\r\n",
    ]

    @Test(arguments: offers)
    func anOfferIsPassedOverAndTheNextRequestsAreAnswered(offer: String) throws {
        let router = ScriptedRouter.echoing()
        let connection = try connect(router)
        let requests = [
            "GET /a HTTP/1.1\r\nhost: x\r\n\(offer)\r\n", "POST /b HTTP/1.1\r\nhost: x\r\ncontent-length: 3\r\n\(offer)\r\nabc",
            "POST /c HTTP/1.1\r\nhost: x\r\ntransfer-encoding: chunked\r\n\(offer)\r\n2\r\nde\r\n0\r\n\r\n",
        ]
        let answers = ["/a", "/babc", "/cde"]
        for (request, expected) in zip(requests, answers) {
            let answer = ask(connection, request)
            #expect(answer.hasPrefix("HTTP/1.1 200 OK\r\n"))
            #expect(answer.hasSuffix("\r\n\r\n" + expected))
        }
        #expect(connection.isOpen)
        // Behind each other in one piece, and in pieces that end anywhere.
        let all = Array(requests.joined().utf8)
        for size in [all.count, 1, 7, 50] {
            for start in stride(from: 0, to: all.count, by: size) {
                connection.send(Array(all[start..<min(start + size, all.count)]))
            }
        }
        #expect(router.exchanges.map { $0.request.path } == Array(repeating: ["/a", "/b", "/c"], count: 5).flatMap { $0 })
        #expect(router.exchanges.allSatisfy { $0.request.path == "/a" || $0.request.body.count >= 2 })
        #expect(connection.isOpen)
    }

    // MARK: Targets and hosts

    @Test(arguments: [
        ("http://10.0.0.1:2379/health?a=b", "/health", "a=b", "10.0.0.1:2379"), ("HTTP://a", "/", "", "a"),
        ("https://a?q", "/", "q", "a"), ("/http://a/b", "/http://a/b", "", "x"), ("*", "*", "", "x"),
    ])
    func theTargetMayBeWrittenAsForAProxy(target: String, path: String, query: String, host: String) throws {
        let router = ScriptedRouter.echoing()
        _ = ask(try connect(router), "OPTIONS \(target) HTTP/1.1\r\nHost: x\r\n\r\n")
        let request = try #require(router.exchanges.first?.request)
        #expect(request.path == path)
        #expect(request.query == query)
        #expect(request.fields.filter { $0.name == "host" }.map(\.value) == [host])
    }

    @Test func aRequestNamesOneHost() throws {
        for (fields, text) in [("", "missing required Host header"), ("Host: a\r\nHost: b\r\n", "too many Host headers")] {
            let connection = try connect()
            let answer = ask(connection, "GET /health HTTP/1.1\r\n\(fields)\r\n")
            #expect(answer.hasPrefix("HTTP/1.1 400 Bad Request\r\n"))
            #expect(answer.contains("connection: close\r\n"))
            #expect(answer.hasSuffix("\r\n\r\n400 Bad Request: " + text))
            connection.advance(by: .seconds(1))
            #expect(!connection.isOpen)
        }
        #expect(ask(try connect(), "GET /health HTTP/1.0\r\n\r\n").hasPrefix("HTTP/1.0 200"))
    }

    /// As scripts write them. What follows the head is left alone.
    @Test func linesMayEndWithoutACarriageReturn() throws {
        let requests = ["GET /a HTTP/1.1\nHost: x\n\n", "POST /b HTTP/1.1\nHost: x\r\nContent-Length: 6\n\r\n1\n2\r\n3"]
        for size in [100, 1, 2, 7] {
            let router = ScriptedRouter.echoing()
            let connection = try connect(router)
            for bytes in (requests + requests).map({ Array($0.utf8) }) {
                for start in stride(from: 0, to: bytes.count, by: size) {
                    connection.send(Array(bytes[start..<min(start + size, bytes.count)]))
                }
            }
            #expect(router.exchanges.map(\.request.path) == ["/a", "/b", "/a", "/b"])
            #expect(router.exchanges.last?.request.body == Array("1\n2\r\n3".utf8))
            #expect(connection.isOpen)
        }
    }

    // MARK: Answers

    /// Who speaks HTTP/1.0 would take the interim response for the answer.
    @Test func onlyClientsOfHTTP11AreToldToGoOn() throws {
        let request = { (minor: Int) -> String in
            "POST /p HTTP/1.\(minor)\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n"
        }
        #expect(ask(try connect(), request(1)) == "HTTP/1.1 100 Continue\r\n\r\n")
        let old = try connect()
        #expect(ask(old, request(0)) == "")
        #expect(ask(old, "ab").hasPrefix("HTTP/1.0 200 OK\r\n"))
        #expect(ask(try connect(), "GET / HTTP/1.1\r\nHost: x\r\nExpect: miracles\r\n\r\n").hasPrefix("HTTP/1.1 417"))
    }

    /// No chunk and no end of chunks either: the client would take them for the next answer.
    @Test(arguments: [200, 204, 304])
    func answersWithoutABodyEndWithTheirHead(status: Int) throws {
        let router = ScriptedRouter { exchange in
            exchange.begin(status: status)
            if exchange.request.method != "HEAD" { return exchange.end() }
            exchange.write([1, 2, 3])
            exchange.end()
        }
        let connection = try connect(router)
        for _ in 0..<2 {
            let answer = ask(connection, "\(status == 200 ? "HEAD" : "GET") /stream HTTP/1.1\r\nHost: x\r\n\r\n")
            #expect(answer.hasPrefix("HTTP/1.1 \(status) "))
            #expect(answer.hasSuffix("\r\n\r\n"))
            #expect(answer.components(of: "\r\n\r\n") == 2)
            #expect(!answer.contains("transfer-encoding"))
        }
        #expect(connection.isOpen)
    }

    @Test func everyAnswerIsDatedOnce() throws {
        let router = ScriptedRouter { exchange in
            let fields = exchange.request.path == "/old" ? [HTTPField("date", "Sun, 06 Nov 1994 08:49:37 GMT")] : []
            exchange.respond(status: 200, fields: fields, text: "")
        }
        let connection = try TestConnection { loop in
            ServerApplication(http2: HTTPOverHTTP2(router: router, loop: loop), http1: router)
        }
        let ids = ["/", "/old"].map { connection.client.request("GET", $0) }
        connection.exchange()
        let dates = ids.compactMap { connection.client.responses[$0]?.headers.filter { $0.name == "date" }.map(\.value) }
        #expect(dates.map(\.count) == [1, 1])
        #expect(dates[0][0].hasSuffix(" GMT") && dates[0][0].utf8.count == 29)
        #expect(dates[1] == ["Sun, 06 Nov 1994 08:49:37 GMT"])
        for path in ["/", "/old"] {
            #expect(ask(try connect(router), "GET \(path) HTTP/1.1\r\nHost: x\r\n\r\n").components(of: "\r\ndate: ") == 2)
        }
    }

    @Test func datesAreWrittenAsHTTPHasThem() {
        var date = HTTPDate()
        #expect(date.text(at: 784_111_777) == "Sun, 06 Nov 1994 08:49:37 GMT")
        #expect(date.text(at: 0) == "Thu, 01 Jan 1970 00:00:00 GMT")
        #expect(date.text(at: 1_709_208_000) == "Thu, 29 Feb 2024 12:00:00 GMT")
        _ = date.text(at: .max)
        _ = date.text(at: .min)
    }

    // MARK: Clients that send no more

    /// As `printf … | nc -N` does. One that takes a stream has gone for all that can be told, and so has one that asks nothing.
    @Test func whoClosesTheSendingSideGetsTheAnswer() throws {
        let router = ScriptedRouter { _ in }
        let waiting = try connect(router)
        #expect(ask(waiting, "GET / HTTP/1.1\r\nhost: x\r\n\r\n") == "")
        waiting.channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        #expect(waiting.isOpen)
        router.exchanges[0].respond(status: 200, text: "done")
        let answer = String(decoding: waiting.takeOutput(), as: UTF8.self)
        #expect(answer.contains("connection: close\r\n"))
        #expect(answer.hasSuffix("done"))
        waiting.advance(by: .seconds(1))
        #expect(!waiting.isOpen)

        var cancelled = false
        router.answer = { exchange in
            exchange.onCancel = { cancelled = true }
            exchange.begin(status: 200)
        }
        for request in ["GET / HTTP/1.1\r\nhost: x\r\n\r\n", "G", "POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 9\r\n\r\nab"] {
            let connection = try connect(router)
            _ = ask(connection, request)
            connection.channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
            connection.advance(by: .seconds(1))
            #expect(!connection.isOpen)
        }
        #expect(cancelled)
    }

    @Test(arguments: [false, true]) func aSlowResponseToAHalfClosedClientBeginsEarlyAndOnce(hasBegun: Bool) throws {
        let router = ScriptedRouter { _ in }
        let waiting = try connect(router)
        #expect(ask(waiting, "GET / HTTP/1.1\r\nhost: x\r\n\r\n") == "")
        waiting.channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        if hasBegun { router.exchanges[0].begin(status: 200) }
        waiting.advance(by: .seconds(5))
        let early = String(decoding: waiting.takeOutput(), as: UTF8.self)
        #expect(hasBegun || early == "HTTP/")
        if hasBegun { router.exchanges[0].end() } else { router.exchanges[0].respond(status: 200, text: "done") }
        let response = early + String(decoding: waiting.takeOutput(), as: UTF8.self)
        #expect(response.hasPrefix("HTTP/1.1 200 OK\r\n") && response.components(of: "HTTP/") == 2)
    }

    @Test func eachSlowResponseToPipelinedRequestsBeginsEarly() throws {
        let router = ScriptedRouter { _ in }
        let waiting = try connect(router)
        #expect(ask(waiting, String(repeating: "GET / HTTP/1.1\r\nhost: x\r\n\r\n", count: 3)) == "")
        waiting.channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        for number in 0..<3 {
            waiting.advance(by: .seconds(5))
            #expect(waiting.takeOutput() == Array("HTTP/".utf8))
            router.exchanges[number].respond(status: 200, text: "done")
            #expect(waiting.takeOutput().starts(with: "1.1 200 OK".utf8))
        }
    }
}

extension String {
    /// How many parts `separator` makes of it.
    fileprivate func components(of separator: String) -> Int {
        split(separator: separator, omittingEmptySubsequences: false).count
    }
}
