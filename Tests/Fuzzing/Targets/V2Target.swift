import Bytes
import EtcdAPI
import Host
import V2API

/// The first part is a request of the v2 API, or a listing to import. The others are the members' responses.
struct V2Target: FuzzTarget {
    private static let methods = ["GET", "PUT", "POST", "DELETE"]

    func seeds() throws -> [[UInt8]] {
        let stored = [
            ("/v2/a/", "ttl"), ("/v2/a//", #"{"action":"update","ttl":5,"expiration":9000,"createdIndex":2}"#),
            ("/v2/a//order", "00000000000000000007"), ("/v2/a/b", "1"),
        ].map { KeyValue(key: Array($0.utf8), createRevision: 2, modRevision: 3, value: Array($1.utf8), lease: 1) }
        let range = RangeResponse(header: ResponseHeader(revision: 3), kvs: stored)
        let found = TxnResponse(header: range.header, succeeded: true, responses: [ResponseOp(response: .responseRange(range))])
            .encoded()
        let events = WatchResponse(events: stored.map { Event(kv: $0) }).encoded()
        let inputs: [(UInt8, String, [[UInt8]])] = [
            (0, "a?recursive=true", [found, range.encoded()]), (0, "a?wait=true&stream=1", [found, events, found, found]),
            (1, "a/b?value=%41+&prevValue=1&ttl=5", [found, LeaseGrantResponse(id: 1).encoded(), found]),
            (2, "a?dir=true", [found, found]), (3, "a/../a?dir=true", [found, range.encoded(), found]),
            (0, #"{"action":"get","node":{"dir":true,"nodes":[{"key":"/a","value":"1","ttl":3}]}}"#, []),
        ]
        return inputs.map { tag, text, responses in
            InputPart.join([InputPart(tag: tag, bytes: Array(text.utf8))] + responses.map { InputPart(tag: 0, bytes: $0) })
        }
    }

    func run(_ input: [UInt8]) throws {
        let parts = InputPart.split(input)
        guard let first = parts.first else { return }
        if let listing = try? JSON(parsing: first.bytes) { _ = try V2Import([listing], prefix: []) }
        let target = String(decoding: first.bytes, as: UTF8.self).split(separator: "?", maxSplits: 1).map(String.init) + ["", ""]
        let request = V2Service.Request(
            method: Self.methods[Int(first.tag) % Self.methods.count], path: "/v2/keys/" + target[0], query: target[1], body: []
        ) { _ in nil }
        V2Service(layout: V2Layout(prefix: Array("/v2".utf8)), isReadOnly: false, proxyHasIdentity: false) { $0() }
            .respond(to: request, Replay(responses: parts.dropFirst().prefix(32).map(\.bytes)[...]))
    }

    private final class Replay: V2Transport {
        private var responses: ArraySlice<[UInt8]>
        let now = Instant(nanoseconds: 0)
        let wallTime: Int64 = 1_000
        let hasLeader = true
        let isClientWaiting = true

        init(responses: ArraySlice<[UInt8]>) { self.responses = responses }

        func call(
            _ procedure: Procedure, _ request: [UInt8], token: String?, _ completion: @escaping (Result<[UInt8], V3Error>) -> Void
        ) {
            completion(responses.popFirst().map { .success($0) } ?? .failure(.malformed))
        }

        func nextWatchResponse(_ completion: @escaping (Result<WatchResponse, V3Error>) -> Void) {
            completion(
                responses.popFirst().flatMap { try? WatchResponse(decoding: $0) }.map { .success($0) } ?? .failure(.malformed))
        }

        func write(_ bytes: [UInt8]) { verify((try? JSON(parsing: bytes)) != nil, "a response is JSON") }
        func respond(_ response: V2Response) { write(response.body) }
        func hold(_ bytes: Int) -> V3Error? { nil }
        func whenWritable(_ body: @escaping () -> Void) { body() }
        func after(_ delay: Instant.Span, _ body: @escaping () -> Void) { body() }
        func begin(_ head: V2Response) {}
        func end() {}
        func abort() {}
        func openWatch(_ requests: [WatchRequest], token: String?) {}
    }
}
