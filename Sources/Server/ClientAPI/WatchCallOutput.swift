import Budget
import GRPC

/// Writes the responses of a watch stream to its call, or to a backlog while the hub reads ahead of the client.
/// The pointers are borrowed for one call.
final class WatchCallOutput {
    private let call: GRPCStream
    private let account: ClientAccount?
    private var backlog: OutputBacklog?
    var readsAhead: Bool = false {
        didSet { if readsAhead, backlog == nil { backlog = account.map(OutputBacklog.init) } }
    }

    init(_ call: GRPCStream, _ account: ClientAccount?) {
        self.call = call
        self.account = account
    }

    var canReadAhead: Bool { account.map { OutputBacklog.fits(0, into: $0) } ?? false }

    var isWritable: Bool { neededBacklog.map { readsAhead && $0.hasSpace } ?? call.isWritable }

    /// nil if the next output goes to the call.
    private var neededBacklog: OutputBacklog? { backlog.flatMap { $0.isEmpty && call.isWritable ? nil : $0 } }

    func send(_ encoded: UnsafeRawBufferPointer) {
        guard let neededBacklog else { return call.sendEncoded(encoded) }
        neededBacklog.append(.message([UInt8](encoded)))
    }

    func beginResponse(length: Int) {
        guard let neededBacklog else { return call.beginMessage(length: length) }
        neededBacklog.append(.beginning(length: length))
    }

    func continueResponse(_ piece: UnsafeRawBufferPointer) {
        guard let neededBacklog else { return call.continueMessage { $0.append(piece) } }
        neededBacklog.append(.piece([UInt8](piece)))
    }

    /// Responses to requests are sent even if the output is not writable, so a client could grow the backlog without reading it.
    var isOverflowing: Bool { backlog?.isEmpty == false && account?.admits(0) == false }

    func drained() {
        backlog?.flush(to: call)
        if !readsAhead, backlog?.isEmpty == true { backlog = nil }
    }

    func closed() { backlog = nil }
}
