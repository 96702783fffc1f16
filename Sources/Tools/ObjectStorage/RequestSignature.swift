import Bytes
import Digests
import HTTP

/// Version 4 of AWS's signatures, for one request whose body is known.
struct RequestSignature {
    let credentials: StorageCredentials
    let region: String
    let time: StorageTime
    var service = "s3"

    /// The fields with those that prove who asks. All that are given are signed, and so must reach the server as they are.
    /// - Parameters:
    ///   - path: percent-encoded.
    ///   - query: percent-encoded and in order.
    ///   - fields: with `host`; names in lower case.
    ///   - bodyHash: SHA-256 in hexadecimal.
    func sign(method: String, path: String, query: String, fields: [HTTPField], bodyHash: String) -> [HTTPField] {
        let stamp = time.stamp
        var all = fields + [HTTPField("x-amz-content-sha256", bodyHash), HTTPField("x-amz-date", stamp)]
        if !credentials.sessionToken.isEmpty { all.append(HTTPField("x-amz-security-token", credentials.sessionToken)) }
        all.sort { $0.name < $1.name }
        let names = all.map(\.name).joined(separator: ";")
        let lines = all.map { "\($0.name):\(TextLines.trimmed($0.value))\n" }.joined()
        let request = "\(method)\n\(path)\n\(query)\n\(lines)\n\(names)\n\(bodyHash)"
        let scope = "\(stamp.prefix(8))/\(region)/\(service)/aws4_request"
        let text = "AWS4-HMAC-SHA256\n\(stamp)\n\(scope)\n\(hexadecimal(SHA256.digest(Array(request.utf8))))"
        let signature = hexadecimal(HMACSHA256.code(Array(text.utf8), key: signingKey(scope)))
        let proof = "AWS4-HMAC-SHA256 Credential=\(credentials.keyID)/\(scope),SignedHeaders=\(names),Signature=\(signature)"
        return all + [HTTPField("authorization", proof)]
    }

    /// Good for one day, region and service: the parts of the scope.
    private func signingKey(_ scope: String) -> [UInt8] {
        scope.split(separator: "/").reduce(Array("AWS4\(credentials.secret)".utf8)) { HMACSHA256.code(Array($1.utf8), key: $0) }
    }
}

func hexadecimal(_ bytes: [UInt8]) -> String { bytes.map(GoText.hexadecimal).joined() }
