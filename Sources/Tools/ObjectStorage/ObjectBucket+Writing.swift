import Glibc
import HTTP

extension ObjectBucket {
    private static let partsAtOnce = 2

    /// Large files go in parts, and stand under their name when all parts are there.
    public func write(_ name: String, fileAt path: String) throws(ObjectStorageProblem) {
        let key = try key(name)
        let file = try UploadedFile(path)
        guard let plan = PartPlan(size: file.size) else {
            throw ObjectStorageProblem(.file, path, "\(file.size) bytes exceed the maximum object size")
        }
        if plan.isSingle {
            _ = try create(
                StorageRequest("PUT", key, fields: settings.encryption?.fields ?? [], body: try file.read(0..<file.size)))
            return
        }
        var random = SystemRandomNumberGenerator()
        let mark = String(random.next(), radix: 16) + String(random.next(), radix: 16)
        let upload = try beginUpload(key, mark)
        do throws(ObjectStorageProblem) {
            let tags = try send(plan.parts, of: file, key, upload)
            try complete(key, upload, tags, mark)
        } catch {
            // Parts cost money until they are removed.
            _ = try? answer(to: StorageRequest("DELETE", key, query: ["uploadId": upload]))
            throw error
        }
    }

    private static let markField = "x-amz-meta-quorate-upload"

    /// Safe to resend although it is not idempotent: an upload whose id was lost never gets a part and never becomes an object.
    ///
    /// - Parameter mark: tells this upload's object from any other of the same name.
    private func beginUpload(_ key: String, _ mark: String) throws(ObjectStorageProblem) -> String {
        let fields = [HTTPField(Self.markField, mark)] + (settings.encryption?.fields ?? [])
        let request = StorageRequest("POST", key, query: ["uploads": ""], fields: fields, body: [])
        let values = XMLValues.read(try answer(to: request).body) ?? []
        // The document around it has a name of its own at each kind of server.
        guard let id = values.first(where: { $0.path.hasSuffix("/UploadId") })?.text, !id.isEmpty else {
            throw ObjectStorageProblem(.malformed, settings.place(key), "the server returned no multipart upload ID")
        }
        return id
    }

    /// The tags of all parts, in order.
    private func send(
        _ parts: [Range<Int64>], of file: UploadedFile, _ key: String, _ upload: String
    ) throws(ObjectStorageProblem) -> [String] {
        var tags: [String] = []
        var pending: [PendingAnswer] = []
        do throws(ObjectStorageProblem) {
            for (index, part) in parts.enumerated() {
                if pending.count == Self.partsAtOnce { tags.append(try tag(pending.removeFirst(), key)) }
                let query = ["partNumber": "\(index + 1)", "uploadId": upload]
                pending.append(try begin(StorageRequest("PUT", key, query: query, body: try file.read(part))))
            }
            while !pending.isEmpty { tags.append(try tag(pending.removeFirst(), key)) }
            return tags
        } catch {
            for part in pending { part.cancel() }
            throw error
        }
    }

    private func tag(_ part: PendingAnswer, _ key: String) throws(ObjectStorageProblem) -> String {
        let tag = try part.wait().field("etag")
        guard !tag.isEmpty else {
            throw ObjectStorageProblem(.malformed, settings.place(key), "the server returned no ETag for a part")
        }
        return tag
    }

    private func complete(_ key: String, _ upload: String, _ tags: [String], _ mark: String) throws(ObjectStorageProblem) {
        let parts = tags.enumerated().map {
            "<Part><PartNumber>\($0.offset + 1)</PartNumber><ETag>\(Self.escaped($0.element))</ETag></Part>"
        }
        let document = "<CompleteMultipartUpload>\(parts.joined())</CompleteMultipartUpload>"
        let request = StorageRequest("POST", key, query: ["uploadId": upload], body: Array(document.utf8))
        do throws(ObjectStorageProblem) {
            guard let end = XMLValues.read(try create(request).body)?.last?.path, end != "Error" else {
                throw ObjectStorageProblem(.malformed, settings.place(key), "invalid response to CompleteMultipartUpload")
            }
        } catch {
            // Where the first answer was lost, a second request finds no upload any more.
            guard [.notFound, .unavailable, .malformed].contains(error.kind),
                let object = try? answer(to: StorageRequest("HEAD", key)), object.field(Self.markField) == mark
            else { throw error }
        }
    }

    private static func escaped(_ text: String) -> String {
        text.reduce(into: "") { result, character in
            switch character {
            case "&": result += "&amp;"
            case "<": result += "&lt;"
            case ">": result += "&gt;"
            default: result.append(character)
            }
        }
    }
}

/// A file of this host that is read part by part.
private final class UploadedFile {
    let path: String
    let size: Int64
    private let descriptor: Int32

    init(_ path: String) throws(ObjectStorageProblem) {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw ObjectStorageProblem(.file, path, String(cString: strerror(errno))) }
        self.descriptor = descriptor
        self.path = path
        var status = stat()
        let isKnown = fstat(descriptor, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
        size = Int64(status.st_size)
        guard isKnown else { throw ObjectStorageProblem(.file, path, "not a regular file") }
    }

    deinit { close(descriptor) }

    func read(_ range: Range<Int64>) throws(ObjectStorageProblem) -> [UInt8] {
        var failure: String?
        let bytes = [UInt8](unsafeUninitializedCapacity: range.count) { room, count in
            while count < range.count {
                let got = pread(
                    descriptor, room.baseAddress.map { $0 + count }, range.count - count, off_t(range.lowerBound) + count)
                if got < 0, errno == EINTR { continue }
                guard got > 0 else {
                    failure = got < 0 ? String(cString: strerror(errno)) : "the file was truncated while being read"
                    return
                }
                count += got
            }
        }
        if let failure { throw ObjectStorageProblem(.file, path, failure) }
        return bytes
    }
}
