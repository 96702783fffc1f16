import HTTP

/// A read that has been started. It holds at most 8 MiB until it is continued or cancelled.
public struct PrefetchedObject {
    fileprivate let firstPiece: PendingAnswer

    public func cancel() { firstPiece.cancel() }
}

extension ObjectBucket {
    /// One request asks for that much, so that a lost connection loses little.
    private static let pieceSize: Int64 = 8 << 20
    private static let piecesAhead = 2

    /// Requests the beginning of a file without waiting for it.
    public func prefetch(_ name: String) throws(ObjectStorageProblem) -> PrefetchedObject {
        PrefetchedObject(firstPiece: try begin(request(try key(name), 0..<Self.pieceSize, "")))
    }

    /// Hands out a file piece by piece, from its beginning. All pieces are of the same file, even when another takes its name meanwhile.
    public func read(
        _ name: String, prefetched: PrefetchedObject? = nil, _ take: (UnsafeRawBufferPointer) throws(ObjectStorageProblem) -> Void
    ) throws(ObjectStorageProblem) {
        let key = try key(name)
        let started = if let prefetched { prefetched } else { try prefetch(name) }
        let first = try firstPiece(key, started.firstPiece)
        // Some servers answer with 200 whatever they send: this field alone says that there is more.
        guard !first.field("content-range").isEmpty else { return try lend(first.body, to: take) }
        let size = ContentRange(first.field("content-range"))?.size ?? 0
        let tag = first.field("etag")
        try check(first, 0..<min(size, Self.pieceSize), of: size, tag, key)
        try lend(first.body, to: take)
        var next = Self.pieceSize
        var pending: [(answer: PendingAnswer, range: Range<Int64>)] = []
        do throws(ObjectStorageProblem) {
            while next < size || !pending.isEmpty {
                while next < size, pending.count < Self.piecesAhead {
                    let range = next..<min(next + Self.pieceSize, size)
                    pending.append((try begin(request(key, range, tag)), range))
                    next = range.upperBound
                }
                let piece = pending.removeFirst()
                let answer = try piece.answer.wait()
                try check(answer, piece.range, of: size, tag, key)
                try lend(answer.body, to: take)
            }
        } catch {
            for piece in pending { piece.answer.cancel() }
            throw error
        }
    }

    /// An empty file has no first byte to ask for.
    private func firstPiece(_ key: String, _ pending: PendingAnswer) throws(ObjectStorageProblem) -> HTTPResponse {
        do throws(ObjectStorageProblem) { return try pending.wait() } catch {
            guard error.kind == .refused else { throw error }
            var whole = StorageRequest("GET", key)
            whole.longestAnswer = Int(Self.pieceSize)
            return try answer(to: whole)
        }
    }

    private func request(_ key: String, _ range: Range<Int64>, _ tag: String) -> StorageRequest {
        var fields = [HTTPField("range", "bytes=\(range.lowerBound)-\(range.upperBound - 1)")]
        if !tag.isEmpty { fields.append(HTTPField("if-match", tag)) }
        var request = StorageRequest("GET", key, fields: fields)
        // An error document may be longer than the last piece.
        request.longestAnswer = max(range.count, request.longestAnswer)
        return request
    }

    private func lend(
        _ bytes: [UInt8], to take: (UnsafeRawBufferPointer) throws(ObjectStorageProblem) -> Void
    ) throws(ObjectStorageProblem) {
        var problem: ObjectStorageProblem?
        bytes.withUnsafeBytes { bytes in
            do throws(ObjectStorageProblem) { try take(bytes) } catch { problem = error }
        }
        if let problem { throw problem }
    }

    /// Some servers do not know `If-Match`.
    private func check(
        _ answer: HTTPResponse, _ range: Range<Int64>, of size: Int64, _ tag: String, _ key: String
    ) throws(ObjectStorageProblem) {
        guard answer.field("etag") == tag else {
            throw ObjectStorageProblem(.refused, settings.place(key), "the object was replaced during the download")
        }
        guard let sent = ContentRange(answer.field("content-range")), sent.first == range.lowerBound, sent.size == size,
            answer.body.count == range.count
        else { throw ObjectStorageProblem(.malformed, settings.place(key), "the server returned the wrong byte range") }
    }
}
