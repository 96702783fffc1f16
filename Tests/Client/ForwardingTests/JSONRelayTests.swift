import Bytes
import EtcdJSON
import Host
import Simulation
import Testing

@testable import Forwarding

@Suite struct JSONRelayTests {
    private static let create = #"{ "create_request": {"key": "YQ==", "unknown": 1} }"#
    /// Precedes a stream's first creation.
    private static let progress = #"{"progress_request":{}}"#
    private static let plainCreate = #"{"create_request":{"key":"YQ=="}}"#
    private static let created = #"{"result":{"header":{"revision":"7"},"created":true}}"#

    private func relay(_ route: String, namespace: String = "") throws -> JSONRelay {
        try #require(JSONRelay(GatewayRoute.all()[route]!, namespace: KeyNamespace(Array(namespace.utf8))))
    }

    private func texts(_ messages: [[UInt8]]) -> [String] { messages.map { String(decoding: $0, as: UTF8.self) } }

    private func send(_ text: String, _ relay: inout JSONRelay, isLast: Bool = false) throws -> [String] {
        texts(try Array(text.utf8).withUnsafeBytes { try relay.fromClient($0, isLast: isLast) }.toMember)
    }

    @Test func aWatchPassesAndResumes() throws {
        var relay = try relay("watch")
        #expect(try send(String(Self.create.prefix(20)), &relay) == [])
        #expect(try send(String(Self.create.dropFirst(20)), &relay) == [Self.progress, Self.plainCreate])
        #expect(texts(try relay.fromMember(Array(Self.created.utf8)).toClient) == [Self.created])
        #expect(try relay.fromMember(Array(#"{"error":{"grpc_code":14}}"#.utf8)).failure != nil)
        #expect(
            texts(try relay.moveOn().toMember) == [Self.progress, #"{"create_request":{"key":"YQ==","start_revision":"8"}}"#])
        #expect(try relay.fromMember(Array(Self.created.utf8)).toClient == [])
    }

    @Test func onlyUnansweredRenewalsAreRepeated() throws {
        var relay = try relay("lease/keepalive")
        #expect(try send(#"{"ID": 1}{"ID": 2}"#, &relay, isLast: true) == [#"{"ID": 1}"#, #"{"ID": 2}"#])
        _ = try relay.fromMember(Array(#"{"result":{"ID":"1","TTL":"5"}}"#.utf8))
        #expect(try relay.canMove && texts(relay.moveOn().toMember) == [#"{"ID":"2"}"#])
        _ = try relay.fromMember(Array(#"{"result":{"ID":"2","TTL":"5"}}"#.utf8))
        #expect(!relay.canMove)
    }

    @Test func whatCannotBeReadPassesOnlyWithoutANamespace() throws {
        var (plain, confined) = (try relay("watch"), try relay("watch", namespace: "/"))
        #expect(try send("ping" + Self.create, &plain) == ["ping" + Self.create] && !plain.canMove)
        plain = try relay("watch")
        #expect(try send(Self.create + Self.create + "ping", &plain) == [Self.progress, Self.plainCreate, Self.create])
        #expect(try send(Self.create, &plain) == [] && plain.canMove)
        #expect(
            try send(Self.create + "ping" + Self.create, &confined) == [Self.progress, #"{"create_request":{"key":"L2E="}}"#])
        var put = try relay("kv/put", namespace: "/")
        #expect(throws: JSONRelay.Refusal.self) { try send("{key", &put, isLast: true) }
    }

    @Test(arguments: ["", "null", "{}", #"{"Name":"YQ=="}"#, #"{} {"name":"YQ=="}"#])
    func aRequestWithoutAKeyStaysInTheNamespace(body: String) throws {
        var relay = try relay("lock/lock", namespace: "/")
        #expect(try send(body, &relay, isLast: true) == [#"{"name":"Lw=="}"#])
    }

    @Test func aLongMessageIsParsedOnlyAtItsEnd() {
        var boundary = JSONBoundary()
        let pieces = [#"{"a":["# + String(repeating: " ", count: 2_000), "", #""}]\"}"#, #"\\"]"#, "} {"]
        #expect(
            pieces.map { Array($0.utf8).withUnsafeBytes { boundary.isWorthParsing(after: $0) } } == [
                false, false, false, false, true,
            ])
    }

    @Test(arguments: 0..<scaled(5, long: 20))
    func framesAreReadInAnyPieces(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        let frames = [0, 125, 126, 65_535, 65_536].map {
            WebSocketFrame(mask: [1, 2, 3, 4], payload: [UInt8](repeating: 7, count: $0))
        }
        var (reader, rest, read) = (FrameReader(isMasked: true), frames.flatMap(\.encoded)[...], [WebSocketFrame]())
        while !rest.isEmpty {
            let count = Int.random(in: 1...(read.count < 3 ? 5 : 40_000), using: &random)
            read += Array(rest.prefix(count)).withUnsafeBytes { reader.take($0, limit: 65_536) }
            rest = rest.dropFirst(count)
        }
        #expect(read == frames && reader.pending.isEmpty, "seed \(seed)")
    }

    @Test func aFrameThatIsTooLongPassesOnlyWithoutANamespace() throws {
        let bytes: [UInt8] = [0x81, 0xff] + [UInt8](repeating: 0xff, count: 12)
        var plain = WebSocketRelay(try relay("watch"), longestResponse: 100)
        #expect(try bytes.withUnsafeBytes { try plain.fromClient($0) }.toMember == bytes)
        var confined = WebSocketRelay(try relay("watch", namespace: "/"), longestResponse: 100)
        #expect(throws: JSONRelay.Refusal.self) { try bytes.withUnsafeBytes { try confined.fromClient($0) } }
    }
}
