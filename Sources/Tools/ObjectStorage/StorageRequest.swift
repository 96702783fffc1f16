import Bytes
import Digests
import HTTP

/// One request to a bucket, as it is sent again and again until it succeeds.
struct StorageRequest: Sendable {
    let method: String
    /// An object's whole name; empty for the bucket itself.
    let key: String
    /// Percent-encoded and in order.
    let query: String
    var fields: [HTTPField]
    let body: [UInt8]
    let bodyHash: String
    /// More than this is not what was asked for.
    var longestAnswer = 1 << 20

    init(_ method: String, _ key: String = "", query: [String: String] = [:], fields: [HTTPField] = [], body: [UInt8]? = nil) {
        self.method = method
        self.key = key
        self.query = PercentEncoding.encode(query)
        self.body = body ?? []
        bodyHash = hexadecimal(SHA256.digest(self.body))
        guard let body else {
            self.fields = fields
            return
        }
        var digest = ByteWriter(capacity: 24)
        MD5.digest(body).withUnsafeBytes { Base64.encode($0, into: &digest) }
        self.fields =
            fields + [
                HTTPField("content-length", "\(body.count)"),
                HTTPField("content-md5", String(decoding: digest.array(), as: UTF8.self)),
            ]
    }

    /// S3 may send status 200 and then an error document. Only an object's content is never one.
    var mayFailLate: Bool { method != "GET" || key.isEmpty }

    /// The slowest connection that is still waited for.
    private static let bytesPerSecond = 32 << 10

    /// How long the request itself is on its way at most.
    var sendingTime: Duration { .seconds(body.count / Self.bytesPerSecond) }
    /// From the answer's beginning to its end. The last request of an upload takes minutes, while blanks come.
    var answeringTime: Duration { .seconds(600 + longestAnswer / Self.bytesPerSecond) }
}

extension HTTPResponse {
    /// Empty where there is no such field.
    func field(_ name: String) -> String { first(name) ?? "" }
}
