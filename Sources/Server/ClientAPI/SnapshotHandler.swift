import Bytes
import Digests
import EtcdAPI
import GRPC
import HTTP
import MVCC
import Member
import NIOCore
import Records
import Synchronization
import Telemetry

/// `Maintenance.Snapshot`: the page file as of a commit that holds everything applied so far, in pieces, and the SHA-256 of it all
/// at the end, which is how a saved file is told from a copied one.
///
/// Pages are read and hashed on the pool for reading, a portion ahead of what the client takes; the loop only passes them on.
final class SnapshotHandler: GRPCStreamHandler {
    /// For how long it may stay unread if writes wait for its pages.
    private static let patience: TimeAmount = .seconds(30)

    private let member: LoopMember
    private var sentAt: NIODeadline = .distantPast
    private var timer: DelayedCall?
    private let duration: Histogram
    private var began = NIODeadline.now()
    private var pages: HashedPages?
    private var reservation: Reservation?
    private var sent = 0
    /// Read, and waiting until the client takes more.
    private var next: HashedPages.Portion?
    private var isReading = false

    /// Of the release that may restore the copy, which members from 3.6 on say in every piece; empty where the page file has none.
    private var version = ""
    private let behavesAsMinor: Int

    init(_ member: LoopMember, _ duration: Histogram, behavesAsMinor: Int) {
        self.member = member
        self.behavesAsMinor = behavesAsMinor
        self.duration = duration
    }

    func received(_ message: UnsafeRawBufferPointer, on stream: GRPCStream) {
        // A copy of wrong data must not become somebody's backup.
        if member.published.status.isKnownCorrupt { return stream.refuse(.corrupt) }
        reservation = Reservation(2 * HashedPages.bytesTogether, for: "a snapshot", stream)
        guard reservation != nil else { return }
        // Then everything is committed that ever will be.
        if member.port.hasLostDirectory { return begin(stream) }
        member.submit(.commitPages) { [self] answer in
            guard case .done = answer else { return stream.answer(answer) }
            begin(stream)
        }
    }

    private func begin(_ stream: GRPCStream) {
        guard stream.isOpen else { return }
        began = .now()
        let published = member.port.published
        if behavesAsMinor >= 6, let storage = published.status.membership.clusterVersion, storage >= ClusterVersion(3, 6) {
            version = storage.description
        }
        pages = HashedPages(published.view)
        sentAt = member.eventLoop.now
        checkClient(stream)
        goOn(stream)
    }

    private func checkClient(_ stream: GRPCStream) {
        guard pages != nil else { return }
        let isUnread: Bool = next != nil && member.eventLoop.now - sentAt > Self.patience
        guard isUnread, member.port.published.status.oldPageDemand == .urgent else {
            return timer = DelayedCall(member.eventLoop, .seconds(1)) { self.checkClient(stream) }
        }
        // The stream itself closes only once the client reads again.
        closed(stream)
        stream.finish(GRPCStatus(.aborted, "quorate: the snapshot was not being read, and writes needed its space"))
    }

    func drained(_ stream: GRPCStream) { goOn(stream) }

    func closed(_ stream: GRPCStream) {
        pages = nil
        next = nil
        reservation = nil
        timer?.cancel()
    }

    private func goOn(_ stream: GRPCStream) {
        guard let pages, stream.isOpen else { return }
        if stream.isWritable, let portion = next {
            next = nil
            send(portion, of: pages, on: stream)
        }
        guard self.pages != nil, next == nil, !isReading else { return }
        isReading = true
        member.read(for: stream, { [port = member.port] in try port.yielding(pages.next) }) { [self] result in
            isReading = false
            guard self.pages != nil else { return }
            switch result {
            case .success(let portion): next = portion
            case .failure(let error):
                if error is StoreError { member.port.fail("\(error)") }
                stream.finish(GRPCStatus(.internal, "\(error)"))
            }
            goOn(stream)
        }
    }

    private func send(_ portion: HashedPages.Portion, of pages: HashedPages, on stream: GRPCStream) {
        sentAt = member.eventLoop.now
        for piece in portion.pieces {
            sent += piece.count
            let remaining = UInt64(clamping: pages.totalSize - sent)
            stream.send { SnapshotResponse(remainingBytes: remaining, blob: piece, version: version).encode(into: &$0) }
        }
        guard let digest = portion.digest else { return }
        self.pages = nil
        duration.observe(since: began)
        stream.send { SnapshotResponse(blob: digest, version: version).encode(into: &$0) }
        stream.finish()
    }
}

/// The pages of one view in order, and the digest of them all.
private final class HashedPages: Sendable {
    struct Portion: Sendable {
        var pieces: [[UInt8]] = []
        /// After the last piece.
        var digest: [UInt8]?
    }

    private struct Reading: ~Copyable {
        let pages: SnapshotPages
        var digest = SHA256()
    }

    /// Bytes in one message: a page file's pieces have at least so many (etcd: 32 KiB).
    private static let pieceBytes = 64 << 10
    /// Pieces read together, and then sent in one turn of the loop: a tenth of a millisecond's work for each, which is how long others wait.
    private static let piecesTogether = 2
    static let bytesTogether = piecesTogether * pieceBytes

    let totalSize: Int
    private let reading: Mutex<Reading>

    init(_ view: ReadView) {
        let pages = view.snapshotPages(chunkSize: Self.pieceBytes)
        totalSize = pages.totalSize
        reading = Mutex(Reading(pages: pages))
    }

    /// Called on threads of a pool, one call at a time.
    func next() throws -> Portion {
        try reading.withLock { reading in
            var portion = Portion()
            while portion.pieces.count < Self.piecesTogether {
                guard let piece = try reading.pages.next() else {
                    portion.digest = reading.digest.finish()
                    break
                }
                piece.withUnsafeBytes { reading.digest.update($0) }
                portion.pieces.append(piece)
            }
            return portion
        }
    }
}
