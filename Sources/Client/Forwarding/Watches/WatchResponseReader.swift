import Bytes

/// Cuts an upstream watch stream into framed responses. One that is too long to buffer comes in pieces.
final class WatchResponseReader {
    enum Piece {
        case message(UnsafeRawBufferPointer)
        /// Of a long response: enough for its header, its ID and usually its first revision.
        case beginning(UnsafeRawBufferPointer)
        case rest(UnsafeRawBufferPointer, isLast: Bool)
        /// A compressed response and everything after it.
        case unreadable(UnsafeRawBufferPointer)
    }

    private static let beginningBytes = 16 << 10

    private var splitter: MessageSplitter
    /// Of the long response that is arriving.
    private var remaining = 0
    private var beginning: [UInt8]?
    private var isUnreadable = false
    private(set) var keptBytes = 0

    init(limit: Int) { splitter = MessageSplitter(limit: limit) }

    /// `body` must not enter the reader.
    func take(_ bytes: UnsafeRawBufferPointer, _ body: (Piece) -> Void) {
        defer { keptBytes = splitter.keptBytes + (beginning?.count ?? 0) }
        guard !isUnreadable else { return body(.unreadable(bytes)) }
        let count = min(remaining, bytes.count)
        if count > 0 { continueLongResponse(UnsafeRawBufferPointer(rebasing: bytes[..<count]), body) }
        do throws(MessageSplitter.Problem) {
            try splitter.take(UnsafeRawBufferPointer(rebasing: bytes[count...])) { body(.message($0)) }
        } catch {
            takeKept().withUnsafeBytes { kept in
                isUnreadable = error == .flagged
                if !isUnreadable { (remaining, beginning) = (MessageSplitter.prefixSize + kept.announcedLength, []) }
                take(kept, body)
            }
        }
    }

    private func continueLongResponse(_ bytes: UnsafeRawBufferPointer, _ body: (Piece) -> Void) {
        remaining -= bytes.count
        guard let start = beginning.take().map({ $0 + bytes }) else { return body(.rest(bytes, isLast: remaining == 0)) }
        guard start.count >= Self.beginningBytes || remaining == 0 else { return beginning = start }
        start.withUnsafeBytes { body(.beginning($0)) }
        if remaining == 0 { body(.rest(UnsafeRawBufferPointer(start: nil, count: 0), isLast: true)) }
    }

    /// Removes what has arrived of an incomplete response.
    func takeKept() -> [UInt8] {
        var kept = beginning.take() ?? []
        splitter.takeKept { kept += $0 }
        keptBytes = 0
        return kept
    }
}
