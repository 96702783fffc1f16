import Bytes

/// The keys of one lease in ascending order, so that a permission check can skip a whole permitted range of them.
///
/// They are stored in chunks, so that a change moves only the keys of one chunk.
struct LeaseKeys: Sendable {
    private static let longestChunk: Int = 256

    /// None is empty.
    private var chunks: [[ByteText]] = []
    private(set) var count: Int = 0

    var all: some Sequence<ByteText> { chunks.joined() }

    /// The lowest key that is not below `bound`.
    func first(from bound: ByteText) -> ByteText? { position(of: bound).map { chunks[$0.chunk][$0.offset] } }

    mutating func insert(_ key: ByteText) {
        guard let (chunk, offset) = position(of: key) else { return append(key) }
        guard chunks[chunk][offset] != key else { return }
        chunks[chunk].insert(key, at: offset)
        count += 1
        guard chunks[chunk].count > Self.longestChunk else { return }
        let whole: [ByteText] = chunks[chunk]
        chunks[chunk] = Array(whole[..<(whole.count / 2)])
        chunks.insert(Array(whole[(whole.count / 2)...]), at: chunk + 1)
    }

    mutating func remove(_ key: ByteText) {
        guard let (chunk, offset) = position(of: key), chunks[chunk][offset] == key else { return }
        chunks[chunk].remove(at: offset)
        count -= 1
        if chunks[chunk].isEmpty {
            chunks.remove(at: chunk)
        } else if chunks[chunk].capacity > 4 * chunks[chunk].count + 4 {
            // A chunk that keeps a few keys would otherwise keep the memory of a full one.
            chunks[chunk] = chunks[chunk].map(\.self)
        }
    }

    private mutating func append(_ key: ByteText) {
        if let last = chunks.indices.last, chunks[last].count < Self.longestChunk {
            chunks[last].append(key)
        } else {
            chunks.append([key])
        }
        count += 1
    }

    /// Of the lowest key that is not below `bound`.
    private func position(of bound: ByteText) -> (chunk: Int, offset: Int)? {
        let chunk: Int = chunks.countOfLeading { $0[$0.count - 1] < bound }
        guard chunk < chunks.count else { return nil }
        return (chunk, chunks[chunk].countOfLeading { $0 < bound })
    }
}
