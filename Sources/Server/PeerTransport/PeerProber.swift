import Bytes
import CommandLine
import HTTP
import Host
import LinuxHost
import Raft
import Telemetry

/// Measures round trips to one peer with `GET /raft/probing`, which etcd serves too. Confined to the transport's loop.
final class PeerProber {
    /// How long a peer may take to come up before that is worth a warning.
    private static let startGrace = Instant.Span.seconds(10)
    private static let path: String = "/raft/probing"
    /// The response repeats it, because a link may lose large packets in one direction only.
    static let padding = HTTPField("X-Quorate-Padding", String(repeating: "0", count: LinkTimes.probeBytes))

    /// nil once the peer has stopped being one.
    var currentURL: () -> PeerURL? = { nil }
    private let id: MemberID
    private let shared: TransportShared
    private let metrics: PeerMetrics
    private let addedAt: Instant
    private var probeFailed: Bool = false

    init(_ id: MemberID, _ shared: TransportShared, _ metrics: PeerMetrics) {
        self.id = id
        self.shared = shared
        self.metrics = metrics
        addedAt = shared.now
    }

    /// A routine probe.
    func probe() {
        guard let url = currentURL() else { return }
        let began: Instant = shared.now
        shared.client.send(PeerRequest("GET", url: url.description + Self.path)) { [weak self] result in
            guard let self, currentURL() != nil else { return }
            switch result {
            case .success(let response) where response.status == 200:
                let roundTrip: Instant.Span = shared.now - began
                metrics.roundTrip.observe(roundTrip.seconds)
                let peerTime: Int64? = (try? JSON(parsing: response.body))?["Now"]?.string.flatMap { TimeText.parse($0) }
                shared.updateTimes(id) { times in
                    times.recordRoutineProbe(roundTrip)
                    // After a pause of this process, the response may be old.
                    if let peerTime, roundTrip < .seconds(5) { times.clockOffset = peerTime - SystemClock.wallSeconds() }
                }
                probeFailed = false
            case .success(let response):
                noteFailedProbe("unexpected http status \(response.status)", mayBeStarting: response.status == 503)
            case .failure(let error):
                noteFailedProbe("\(error)", mayBeStarting: error.isConnectionRefused)
            }
        }
    }

    /// See ``LinkTimes``.
    func probeLarge(timeout: Instant.Span) {
        guard let url = currentURL(), shared.updateTimes(id, { $0.beginProbe(now: shared.now) }) else { return }
        sendProbe(to: url, padding: [Self.padding], timeout: timeout)
    }

    private func sendProbe(to url: PeerURL, padding: [HTTPField], timeout: Instant.Span) {
        // It names its sender as Raft's requests do, so that whatever lies on the way treats both alike.
        let fields: [HTTPField] = shared.settings.requestFields + padding
        let request = PeerRequest("GET", url: url.description + Self.path, fields: fields, timeout: timeout.duration)
        shared.client.send(request) { [self] result in
            let succeeded: Bool = (try? result.get())?.status == 200
            guard shared.updateTimes(id, { $0.endProbe(succeeded: succeeded, now: shared.now) }) else { return }
            sendProbe(to: url, padding: [], timeout: timeout)
        }
    }

    private func noteFailedProbe(_ reason: String, mayBeStarting: Bool) {
        guard !probeFailed, !mayBeStarting || shared.now - addedAt >= Self.startGrace else { return }
        probeFailed = true
        shared.log.warn("prober detected unhealthy status", ["remote-peer-id": .id(id), "error": .string(reason)])
    }
}
