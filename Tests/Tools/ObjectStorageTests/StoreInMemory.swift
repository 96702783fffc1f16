import Bytes
import HTTP
import Synchronization

@testable import ObjectStorage

/// As much of an S3 server as the client asks for.
final class StoreInMemory: Sendable {
    struct Contents {
        var objects: [String: [UInt8]] = [:]
        var marks: [String: String] = [:]
        var parts: [Int: [UInt8]] = [:]
    }

    let contents = Mutex(Contents())

    func answer(_ request: ReceivedRequest) -> Reply {
        contents.withLock { contents in
            let key = PercentEncoding.decode(String(request.path.dropFirst("/bucket/".count)), plusIsSpace: true) ?? ""
            let query = Self.fields(of: request.query)
            switch request.method {
            case "GET" where key.isEmpty: return list(contents, query)
            case "GET", "HEAD": return object(contents, key, request)
            case "PUT":
                if let part = query["partNumber"].flatMap({ Int($0) }) {
                    contents.parts[part] = request.body
                    return .answer(200, [HTTPField("etag", "\"part <\(part)>\"")])
                }
                contents.objects[key] = request.body
                return .answer(200, [HTTPField("etag", "\"1\"")])
            case "POST" where query["uploads"] != nil:
                contents.marks[key] = request.field("x-amz-meta-quorate-upload")
                return .answer(
                    200, text: "<InitiateMultipartUploadResult><UploadId>u/1</UploadId></InitiateMultipartUploadResult>")
            case "POST":
                contents.objects[key] = contents.parts.sorted { $0.key < $1.key }.flatMap(\.value)
                contents.parts = [:]
                return .answer(200, text: "<CompleteMultipartUploadResult/>")
            case "DELETE":
                if query["uploadId"] == nil { contents.objects[key] = nil } else { contents.parts = [:] }
                return .answer(204)
            default: return .answer(405)
            }
        }
    }

    private func list(_ contents: Contents, _ query: [String: String]) -> Reply {
        let names = contents.objects.keys.filter { $0.hasPrefix(query["prefix"] ?? "") }.sorted()
        let rows = names.map {
            "<Contents><Key>\(PercentEncoding.encode($0))</Key><Size>\(contents.objects[$0]?.count ?? 0)</Size></Contents>"
        }
        return .answer(
            200,
            text:
                "<ListBucketResult><EncodingType>url</EncodingType><IsTruncated>false</IsTruncated>\(rows.joined())</ListBucketResult>"
        )
    }

    private func object(_ contents: Contents, _ key: String, _ request: ReceivedRequest) -> Reply {
        guard let bytes = contents.objects[key] else { return .answer(404, text: "<Error><Code>NoSuchKey</Code></Error>") }
        let mark = contents.marks[key].map { [HTTPField("x-amz-meta-quorate-upload", $0)] } ?? []
        guard let range = request.field("range") else { return .bytes(200, mark, bytes) }
        let limits = range.dropFirst("bytes=".count).split(separator: "-").compactMap { Int($0) }
        guard limits.count == 2, limits[0] < bytes.count else {
            return .answer(416, text: "<Error><Code>InvalidRange</Code></Error>")
        }
        let end = min(limits[1] + 1, bytes.count)
        return .bytes(
            206, [HTTPField("content-range", "bytes \(limits[0])-\(end - 1)/\(bytes.count)"), HTTPField("etag", "\"1\"")],
            Array(bytes[limits[0]..<end]))
    }

    private static func fields(of query: String) -> [String: String] {
        var fields: [String: String] = [:]
        for pair in query.split(separator: "&") {
            let parts = pair.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
            fields[parts[0]] = PercentEncoding.decode(parts.count > 1 ? parts[1] : "", plusIsSpace: true)
        }
        return fields
    }
}
