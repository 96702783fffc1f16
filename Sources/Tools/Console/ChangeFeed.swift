import Bytes
import EtcdAPI
import EtcdClient

/// The changes to a key or a prefix, in batches of bounded size and without values.
struct ChangeFeed: Sendable {
    /// A batch holds the newest events, and the number of all.
    private static let mostEvents: Int = 100
    private static let interval: Duration = .milliseconds(300)

    private let client: ClusterClient
    private let request: WatchCreateRequest

    init(_ client: ClusterClient, _ parameters: Parameters) throws(APIError) {
        self.client = client
        let (key, end) =
            parameters.has("key") ? (try parameters.nonEmptyBytes("key"), []) : prefixRange(try parameters.bytes("prefix"))
        request = WatchCreateRequest(key: key, rangeEnd: end)
    }

    /// Runs until `send` returns false or the watch fails. Empty batches are sent too: they reveal a browser that has left.
    func run(_ send: (JSON) -> Bool) {
        let watch = ResumingWatch(client, request, fragmentsAbove: client.settings.longestAnswer)
        defer { watch.cancel() }
        do throws(APIError) { while send(try batch(from: watch)) {} } catch { _ = send(error.json) }
    }

    private func batch(from watch: ResumingWatch) throws(APIError) -> JSON {
        var (events, count) = ([JSON](), 0)
        let deadline = ContinuousClock.now + Self.interval
        while .now < deadline {
            let response: WatchResponse?
            do throws(ClientFailure) { response = try watch.next(within: deadline - .now) } catch { throw APIError(error) }
            guard let response else { break }
            guard !response.canceled else {
                if response.cancelReason.hasSuffix(EtcdError.permissionDenied.message) {
                    throw APIError(502, "permission denied: a watch needs read access to every key that it covers")
                }
                throw APIError(502, response.compactRevision > 0 ? "the watch fell behind a compaction" : response.cancelReason)
            }
            count += response.events.count
            events = (events + response.events.suffix(Self.mostEvents).compactMap(Self.describe)).suffix(Self.mostEvents)
        }
        return .fields(["watching": .bool(watch.isEstablished), "count": .count(count), "events": .array(events)])
    }

    private static func describe(_ event: Event) -> JSON? {
        event.kv.map { pair in
            .fields([
                "key": .base64(pair.key), "revision": .count(pair.modRevision), "bytes": .count(pair.value.count),
                "type": .string(event.type == .delete ? "deleted" : pair.version == 1 ? "created" : "changed"),
            ])
        }
    }
}
