import Budget
import GRPC
import NIOCore

/// Output that was encoded before its client could take it, so that the pages it came from can be reused. It is charged to the client.
///
/// It does not wait in the stream's own queue, where it would delay the connection's other calls and hide whether the client is reading.
final class OutputBacklog {
    enum Item {
        case message([UInt8])
        case beginning(length: Int)
        case piece([UInt8])

        fileprivate var cost: Int {
            switch self {
            case .message(let bytes), .piece(let bytes): 64 + bytes.count
            case .beginning: 64
            }
        }
    }

    private let account: ClientAccount
    private var items: CircularBuffer<Item> = CircularBuffer()

    init(_ account: ClientAccount) { self.account = account }

    deinit { account.add(-items.reduce(0) { $0 + $1.cost }) }

    var isEmpty: Bool { items.isEmpty }

    /// The limits are well below those at which any connection is slowed or evicted.
    static func fits(_ bytes: Int, into account: ClientAccount) -> Bool {
        account.held + bytes <= account.allowance / 3 && account.budget.used + bytes <= account.budget.total / 2
    }

    var hasSpace: Bool { Self.fits(0, into: account) }

    func append(_ item: Item) {
        account.add(item.cost)
        items.append(item)
    }

    /// Sends as much as the stream takes.
    func flush(to stream: GRPCStream) {
        while stream.isWritable, let item = items.popFirst() {
            account.add(-item.cost)
            switch item {
            case .message(let bytes): stream.send { $0.append(bytes) }
            case .beginning(let length): stream.beginMessage(length: length)
            case .piece(let bytes): stream.continueMessage { $0.append(bytes) }
            }
        }
    }
}
