import Bytes
import ClientAPI
import HTTP
import MVCC
import Member
import NIOCore
import Records
import Synchronization

/// Serves the routes of ``PeerDigest`` on the peers' event loop.
///
/// The page file bypasses RBAC, so it goes only to a member: the request's ticket has to be confirmed at that member's registered peer URL.
final class DigestService {
    private static let chunkSize = 2 << 20
    /// An abandoned transfer keeps pages from being reused for this long.
    private static let idleLimit = TimeAmount.seconds(30)

    private let member: LoopMember
    private let settings: MemberSettings
    private let network: PeerNetwork
    private let hashes: HashRounds
    /// At most one for each member.
    private var transfers: [UInt64: Transfer] = [:]

    private struct Transfer {
        let ticket: String
        let pages: PageFileChunks
        /// nil while a chunk is being read.
        var offset: Int?
        var expiry: Scheduled<Void>?
    }

    init(_ member: LoopMember, _ settings: MemberSettings, _ network: PeerNetwork, _ hashes: HashRounds) {
        self.hashes = hashes
        self.member = member
        self.settings = settings
        self.network = network
    }

    func origin(_ exchange: HTTPExchange) {
        exchange.respond(status: 200, text: "\(member.port.published.status.integrity.copiedFrom ?? 0)")
    }

    func digest(_ exchange: HTTPExchange) {
        guard let index = UInt64(exchange.request.query) else { return exchange.respond(status: 400, text: "missing index\n") }
        hashes.digest(at: index, member.port.published).assumeIsolated().whenComplete {
            switch $0 {
            case .success(let response): exchange.respond(status: 200, body: PeerDigest.encode(response).bytes())
            case .failure(let error): exchange.respond(status: 500, text: "\(error)\n")
            }
        }
    }

    // MARK: repair

    private func sender(of exchange: HTTPExchange) -> (id: UInt64, ticket: String)? {
        guard let id = exchange.request.first("x-server-from").flatMap({ MemberIdentity.parse($0) }),
            let ticket = exchange.request.first(PeerDigest.ticketField)
        else { return nil }
        return (id, ticket)
    }

    /// Confirms the sender's ticket, then submits `command`. `done` is called if that succeeds.
    private func submit(_ command: MemberCommand, for exchange: HTTPExchange, done: @escaping () -> Void) {
        if let id = sender(of: exchange)?.id, member.port.published.status.membership.removed.contains(id) {
            return exchange.respond(status: 403, text: PeerDigest.removed)
        }
        guard let (id, ticket) = sender(of: exchange),
            let record = member.port.published.status.membership.members.first(where: { $0.id == id })
        else { return exchange.respond(status: 403, text: "the sender is not a member of this cluster\n") }
        network.confirms(ticket: ticket, record).assumeIsolated().whenSuccess { [self] isConfirmed in
            guard isConfirmed else {
                return exchange.respond(status: 403, text: "the member's peer URL does not confirm the repair\n")
            }
            member.submit(command) { answer in
                guard case .refused(let error) = answer else { return done() }
                exchange.respond(status: 503, text: error.message + "\n")
            }
            member.endBurst()
        }
    }

    func checkpoint(_ exchange: HTTPExchange) {
        submit(settings.checkpointProposal(id: member.nextRequestID(), member.port.published.status), for: exchange) { [self] in
            guard let checkpoint = member.port.published.status.integrity.checkpoints.last else {
                return exchange.respond(status: 503, text: "the page file has just been replaced\n")
            }
            exchange.respond(status: 200, body: PeerDigest.encode(checkpoint).bytes())
        }
    }

    func sealedDatabase(_ exchange: HTTPExchange) {
        guard member.port.published.hasSealedCopy else {
            return exchange.respond(status: 503, text: "its page file lacks checksums, or differs from another member's\n")
        }
        database(exchange)
    }

    func database(_ exchange: HTTPExchange) {
        guard let (id, ticket) = sender(of: exchange), let offset = Int(exchange.request.query) else {
            return exchange.respond(status: 400, text: "missing sender, ticket or offset\n")
        }
        guard offset > 0 else {
            return submit(.commitPages, for: exchange) { [self] in
                transfers[id]?.expiry?.cancel()
                transfers[id] = Transfer(ticket: ticket, pages: PageFileChunks(member.port.published.view, size: Self.chunkSize))
                sendChunk(at: 0, to: id, exchange)
            }
        }
        guard transfers[id]?.ticket == ticket, transfers[id]?.offset == offset else {
            return exchange.respond(status: 409, text: "no transfer is at this offset\n")
        }
        sendChunk(at: offset, to: id, exchange)
    }

    private func sendChunk(at offset: Int, to id: UInt64, _ exchange: HTTPExchange) {
        guard let pages = transfers[id]?.pages else { return }
        transfers[id]?.offset = nil
        transfers[id]?.expiry?.cancel()
        member.port.read(.bulk, on: network.eventLoop) { [port = member.port] in try port.yielding(pages.next) }.assumeIsolated()
            .whenComplete { [self] result in
                guard transfers[id]?.pages === pages else {
                    return exchange.respond(status: 409, text: "another transfer has started\n")
                }
                guard case .success(let chunk?) = result else {
                    transfers[id] = nil
                    if case .failure(let error as StoreError) = result { member.port.fail("\(error)") }
                    if case .failure(let error) = result { return exchange.respond(status: 500, text: "\(error)\n") }
                    return exchange.respond(status: 200)
                }
                transfers[id]?.offset = offset + chunk.count
                transfers[id]?.expiry = network.eventLoop.assumeIsolated().scheduleTask(in: Self.idleLimit) { [self] in
                    transfers[id] = nil
                }
                exchange.respond(status: 200, body: chunk)
            }
    }
}

/// The page file of one view, read in order on the threads of a pool.
private final class PageFileChunks: Sendable {
    private let pages: Mutex<SnapshotPages>

    init(_ view: ReadView, size: Int) { pages = Mutex(view.snapshotPages(chunkSize: size)) }

    func next() throws -> [UInt8]? { try pages.withLock { try $0.next() } }
}
