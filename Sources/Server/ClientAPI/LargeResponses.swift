import Budget
import GRPC
import HTTP
import MVCC
import Member
import NIOCore

/// The streamed responses of one event loop. Each holds a chunk while it is sent, so a connection has only as many in progress as its
/// allowance covers. Its others wait in order. The users of a connection divide that number, and each may have at least one.
/// Each client of a proxy counts as a connection of its own.
final class LargeResponses {
    private final class Connection {
        let info: ConnectionInfo
        let account: ClientAccount
        /// When its client was last found to be paused, or its link to be full.
        var blockedAt: NIODeadline = .distantPast
        var active: [LargeResponse] = []
        /// By tenant. No queue is empty.
        var waiting: [Int: CircularBuffer<LargeResponse>] = [:]

        init(_ info: ConnectionInfo, _ account: ClientAccount) {
            self.info = info
            self.account = account
        }
    }

    /// Up to this size a response to a read is encoded at once.
    private static let inlineBytes = 1 << 20
    /// Of a connection whose responses pile up.
    private static let inlineBytesWhenBehind = 8 << 10
    /// A chunk that ends with the largest value of a default configuration.
    private static let bytesPerActiveResponse = 2 << 20
    private static let mostActive = 256
    /// A response that its client has not read for so long is cancelled if others of the connection wait.
    private static let patience = TimeAmount.seconds(5)
    /// The same if the client reads nothing at all, so that the others would gain nothing.
    private static let patienceWhileBlocked: TimeAmount = .seconds(60)
    /// Or for so long, if it keeps data alive that the store has dropped, and its rest does not fit into memory.
    private static let patienceWithOldView = TimeAmount.seconds(30)

    private let member: LoopMember
    private var connections: [ObjectIdentifier: Connection] = [:]
    private var timer: DelayedCall?

    init(_ member: LoopMember) { self.member = member }

    /// Reads that waited for a read index are answered all at once, past the connection's flow control.
    static func inlineBytes(for stream: GRPCStream) -> Int {
        guard let account = stream.connection?.account else { return 0 }
        return account.held > 16 << 20 || account.shouldSlowDown ? inlineBytesWhenBehind : inlineBytes
    }

    /// The call's handler must pass on `drained` and `closed`.
    ///
    /// - Parameter ended: Called once, with whether all was sent.
    func send(_ deferred: DeferredResponse, on stream: GRPCStream, ended: ((Bool) -> Void)? = nil) {
        guard stream.isOpen, let info = stream.connection, let account = stream.clientAccount else { return ended?(false) ?? () }
        let body: StreamedResponse
        do { body = try StreamedResponse(deferred) } catch {
            stream.finish(GRPCStatus(.internal, "\(error)"))
            return ended?(false) ?? ()
        }
        let response = LargeResponse(body, stream, member, account, ended: ended)
        stream.userData = response
        guard response.reserve(body.restingBytes) else { return }
        let connection = connections[ObjectIdentifier(account)] ?? Connection(info, account)
        connections[ObjectIdentifier(account)] = connection
        connection.waiting[response.tenant, default: []].append(response)
        startNext(of: connection)
        if timer == nil { timer = DelayedCall(member.eventLoop, .seconds(1)) { self.tick() } }
    }

    func drained(_ stream: GRPCStream) { (stream.userData as? LargeResponse)?.resume() }

    func closed(_ stream: GRPCStream) {
        guard let response = stream.userData as? LargeResponse else { return }
        response.stop()
        guard let connection = connections[ObjectIdentifier(response.account)] else { return }
        connection.active.removeAll { $0 === response }
        startNext(of: connection)
    }

    private func startNext(of connection: Connection) {
        let account = connection.account
        let most = min(max(1, account.budget.allowance / 2 / Self.bytesPerActiveResponse), Self.mostActive)
        while let response = next(of: connection, most: most) {
            let sortBytes = response.sortBytes
            connection.waiting[response.tenant]?.removeFirst()
            if connection.waiting[response.tenant]?.isEmpty == true { connection.waiting[response.tenant] = nil }
            guard response.isOpen, response.reserve(sortBytes) else { continue }
            connection.active.append(response)
            response.resume()
        }
        if connection.active.isEmpty, connection.waiting.isEmpty { connections[ObjectIdentifier(account)] = nil }
    }

    /// Of the responses that may start, that of the tenant with the fewest in progress.
    private func next(of connection: Connection, most: Int) -> LargeResponse? {
        let account: ClientAccount = connection.account
        return connection.waiting.compactMap { tenant, queue -> (response: LargeResponse, active: Int)? in
            let active: Int = connection.active.count { $0.tenant == tenant }
            guard let response = queue.first, active == 0 || connection.active.count < most else { return nil }
            // Memory to sort with is worth waiting for, as long as another response may free some.
            let sortBytes: Int = connection.active.isEmpty ? 0 : response.sortBytes
            return sortBytes == 0 || account.admits(2 * sortBytes + account.held) ? (response, active) : nil
        }.min { $0.active < $1.active }?.response
    }

    private func tick() {
        let view = member.port.published.view
        let demand: OldPageDemand = member.port.published.status.oldPageDemand
        let now = member.eventLoop.now
        for connection in Array(connections.values) {
            connection.waiting = connection.waiting.mapValues { $0.filter(\.isOpen) }.filter { !$0.value.isEmpty }
            for response in connection.waiting.values.joined() where !response.adopt(view) && demand == .urgent {
                response.cancel()
            }
            var wanted = connection.waiting.values.joined().count
            if wanted > 0, let session = connection.info.session {
                if !session.isClientReading { connection.blockedAt = now }
                session.checkClient()
            }
            let patience: TimeAmount = connection.blockedAt + Self.patience < now ? Self.patience : Self.patienceWhileBlocked
            for response in connection.active {
                let isCurrent = response.adopt(view)
                let stall = response.stall(at: now)
                let holdsWantedPages: Bool = demand >= .wanted && (!isCurrent || response.pinsItsView)
                let holdsPagesTooLong: Bool = stall > Self.patienceWithOldView && !isCurrent
                if holdsWantedPages || holdsPagesTooLong, response.readAhead() { continue }
                let hasStalled: Bool = stall > patience && wanted > 0 || holdsPagesTooLong
                guard hasStalled || holdsWantedPages && demand == .urgent else { continue }
                wanted -= 1
                response.cancel()
                // Its stream is closed only once the client reads again.
                connection.active.removeAll { $0 === response }
            }
            startNext(of: connection)
        }
        timer = connections.isEmpty ? nil : DelayedCall(member.eventLoop, .seconds(1)) { self.tick() }
    }
}

/// Serves a unary call whose response may be streamed.
final class KeyValueHandler: GRPCStreamHandler {
    private let responses: LargeResponses
    private let body: (UnsafeRawBufferPointer, GRPCStream) -> Void

    init(_ responses: LargeResponses, _ body: @escaping (UnsafeRawBufferPointer, GRPCStream) -> Void) {
        self.responses = responses
        self.body = body
    }

    func received(_ message: UnsafeRawBufferPointer, on stream: GRPCStream) { body(message, stream) }
    func drained(_ stream: GRPCStream) { responses.drained(stream) }
    func closed(_ stream: GRPCStream) { responses.closed(stream) }
}
