import Bytes
import HTTP
import Host
import NIOCore
import Polling
import Raft
import Telemetry

/// Sends one snapshot message with its database behind it, on a connection of its own. The database is read on a pool, one piece
/// ahead of what the peer takes.
final class SnapshotSender: HTTP1ResponseReceiver {
    /// A peer that takes nothing for so long is given up.
    private static let stallTimeout = Duration.seconds(30)
    /// From the last byte to the answer: the peer makes the file durable first.
    private static let answerTimeout = Duration.seconds(300)

    private let message: Message
    private let database: any SnapshotDatabase
    private let url: PeerURL
    private let shared: TransportShared
    private let metrics: PeerMetrics
    private var done: ((SnapshotSender, PeerFailure?) -> Void)?
    private var connection: HTTP1ClientConnection?
    private var timer: DelayedCall?
    /// Bytes of the database that are still to be read.
    private var unread: Int
    /// Read and not written yet.
    private var next: ByteBuffer?
    private let began: Instant
    private var sent = 0
    private var response = HTTPResponse(status: 0)

    /// - Parameter done: called once, with nil when the peer has taken the snapshot; never after ``cancel()``.
    init(
        _ message: Message, _ database: any SnapshotDatabase, _ url: PeerURL, _ shared: TransportShared, _ metrics: PeerMetrics,
        done: @escaping (SnapshotSender, PeerFailure?) -> Void
    ) {
        self.message = message
        self.database = database
        self.url = url
        self.shared = shared
        self.metrics = metrics
        self.done = done
        unread = database.size
        began = shared.now
    }

    func begin() {
        metrics.snapshotSendsInFlight.add(1)
        log(.info, "sending database snapshot")
        var writer = ByteWriter()
        var encoder = StreamEncoder(.message)
        encoder.encode(message, to: &writer)
        sent = writer.count
        let fields =
            [HTTPField("host", url.authority)] + shared.settings.requestFields + [
                HTTPField("Content-Type", "application/octet-stream"), HTTPField("content-length", "\(sent + unread)"),
            ]
        let connection = shared.client.connect(to: url)
        self.connection = connection
        arm(unread > 0 ? Self.stallTimeout : Self.answerTimeout)
        connection.send(
            HTTP1ClientRequest("POST", "/raft/snapshot", fields: fields, body: writer.array()), isOpen: unread > 0, to: self)
        readNext()
    }

    /// The peer is no longer one.
    func cancel() {
        let shared = shared
        let peer = message.to
        guard done != nil else { return }
        done = { _, _ in shared.sink.snapshotSent(to: peer, succeeded: false) }
        finish(.connection("stopped"))
    }

    // MARK: The database

    /// Reads a piece while the one before is on its way.
    private func readNext() {
        guard done != nil, unread > 0 else { return }
        let database = database
        shared.pool.run(on: shared.eventLoop) { try database.next() }
            .assumeIsolated().whenComplete { [self] result in
                shared.eventLoop.afterSockets { [self] in
                    switch result {
                    case .success(let piece): isRead(piece)
                    case .failure(let error): finish(.connection("reading the database: \(error)"))
                    }
                }
            }
    }

    private func isRead(_ piece: ByteBuffer?) {
        guard done != nil else { return }
        guard let piece, piece.readableBytes <= unread else {
            return finish(.connection("the database size differs from the declared size"))
        }
        unread -= piece.readableBytes
        next = piece
        writeNext()
    }

    /// Goes on when the peer has taken what was written, and the rate allows.
    private func writeNext() {
        guard let connection, let piece = next, connection.isConnected, connection.isWritable else { return }
        if let rate = shared.settings.snapshotBytesPerSecond {
            // A year is enough for any database, and far from where numbers end.
            let seconds = min(Double(sent) / Double(max(rate, 1)), 365 * 86_400)
            let due = began + Instant.Span(nanoseconds: Int64(seconds * 1e9))
            let wait = (due - shared.now).nanoseconds
            guard wait <= 0 else { return arm(.nanoseconds(wait)) { $0.writeNext() } }
        }
        next = nil
        sent += piece.readableBytes
        arm(unread > 0 ? Self.stallTimeout : Self.answerTimeout)
        connection.sendMore(piece)
        if unread > 0 { readNext() } else { connection.sendMore(nil) }
    }

    func requestDrained() { writeNext() }

    // MARK: The end

    private func arm(_ delay: Duration, _ body: @escaping (SnapshotSender) -> Void = { $0.finish(.connection("i/o timeout")) }) {
        timer?.cancel()
        timer = DelayedCall(shared.eventLoop, delay) { [weak self] in
            if let self { body(self) }
        }
    }

    func responseBegan(status: Int, fields: [HTTPField]) { response.status = status }
    func responseBody(_ bytes: ByteBuffer) { if response.body.count < 4_096 { response.body += bytes.readableBytesView } }
    func responseEnded() { finish(PeerFailure(answer: .success(response))) }
    func responseFailed(_ error: HTTP1ClientError) { finish(.connection(PeerRequestError(error).description)) }

    private func finish(_ failure: PeerFailure?) {
        guard let tell = done else { return }
        done = nil
        timer?.cancel()
        connection.take()?.abandon()
        metrics.snapshotSendsInFlight.add(-1)
        if let failure {
            metrics.snapshotSendFailures.increment()
            metrics.sendFailures.increment()
            log(.warn, "failed to send database snapshot", failure.description)
        } else {
            metrics.snapshotSends.increment()
            metrics.snapshotSendDuration.observe((shared.now - began).seconds)
            metrics.sentBytes.increment(by: UInt64(sent))
            log(.info, "sent database snapshot")
        }
        tell(self, failure)
    }

    private func log(_ level: LogLevel, _ text: String, _ reason: String = "") {
        let index = LogValue.int(message.snapshot?.index ?? 0)
        let size = LogValue.int(database.size)
        if level == .info {
            shared.log.info(text, ["snapshot-index": index, "remote-peer-id": .id(message.to), "bytes": size])
        } else {
            shared.log.warn(
                text, ["snapshot-index": index, "remote-peer-id": .id(message.to), "bytes": size, "error": .string(reason)])
        }
    }
}
