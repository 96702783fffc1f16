import Bytes
import HTTP

/// A refusal in S3's own words, or without any: answers to `HEAD` have no body, and proxies write pages for people.
struct ServerRefusal: Equatable, Sendable {
    var status: Int
    var code = ""
    var message = ""
    /// The bucket's region, if the server names it.
    var region = ""

    init(status: Int, code: String = "", message: String = "") {
        (self.status, self.code, self.message) = (status, code, message)
    }

    init(_ answer: HTTPResponse) {
        status = answer.status
        region = answer.field("x-amz-bucket-region")
        for value in XMLValues.read(answer.body) ?? [] {
            switch value.path {
            // The longer paths are those of STS.
            case "Error/Code", "ErrorResponse/Error/Code": code = value.text
            case "Error/Message", "ErrorResponse/Error/Message": message = value.text
            case "Error/Region" where region.isEmpty: region = value.text
            default: break
            }
        }
    }

    /// What AWS's SDKs retry: timeouts, throttling, a body that was damaged on its way, and a failure of the server.
    private static let transientCodes: Set<Substring> = [
        "RequestTimeout", "RequestTimeoutException", "PriorRequestNotComplete", "OperationAborted", "BadDigest",
        "IDPCommunicationError", "InternalError", "ServiceUnavailable", "SlowDown", "Throttling", "ThrottlingException",
        "ThrottledException", "RequestThrottled", "RequestThrottledException", "TooManyRequestsException", "RequestLimitExceeded",
        "BandwidthLimitExceeded", "LimitExceededException", "ProvisionedThroughputExceededException",
        "TransactionInProgressException", "EC2ThrottledException",
    ]

    /// The server may do it when it is asked again. S3 passes on the errors of KMS with a prefix.
    var isTransient: Bool {
        [408, 429, 500, 502, 503, 504, 509].contains(status)
            || Self.transientCodes.contains(code.dropFirst(code.hasPrefix("KMS.") ? 4 : 0))
    }

    /// The two clocks are too far apart for signatures to count. STS has no code of its own for that.
    var isOfClock: Bool {
        ["RequestTimeTooSkewed", "RequestExpired", "RequestInTheFuture"].contains(code)
            || message.hasPrefix("Signature expired") || message.hasPrefix("Signature not yet current")
    }

    /// The credentials themselves are rejected, rather than what they were used for.
    var isOfCredentials: Bool {
        status == 401
            || ["ExpiredToken", "InvalidToken", "TokenRefreshRequired", "InvalidAccessKeyId", "SignatureDoesNotMatch"].contains(
                code)
    }

    /// The request belongs in ``region``. A response to `HEAD` has no code.
    var isOfRegion: Bool {
        !region.isEmpty
            && ([301, 302, 307].contains(status)
                || status == 400 && ["", "AuthorizationHeaderMalformed", "IllegalLocationConstraintException"].contains(code))
    }

    var kind: ObjectStorageProblem.Kind {
        if isTransient { return .unavailable }
        return status == 404 ? .notFound : status == 401 || status == 403 ? .denied : .refused
    }

    var text: String {
        guard !code.isEmpty else { return "the server returned status \(status)" }
        return message.isEmpty ? code : "\(code): \(message)"
    }
}

/// A page of a listing.
struct ListingPage: Equatable {
    var objects: [StoredObject] = []
    /// Asks for the next page; empty on the last.
    var continuation = ""

    /// nil when it is none.
    init?(_ document: [UInt8]) {
        guard let values = XMLValues.read(document), values.last?.path == "ListBucketResult" else { return nil }
        var (key, size, isEncoded, isTruncated) = ("", Int64?.none, false, false)
        for value in values {
            switch value.path {
            case "ListBucketResult/EncodingType": isEncoded = value.text == "url"
            case "ListBucketResult/IsTruncated": isTruncated = value.text == "true"
            case "ListBucketResult/NextContinuationToken": continuation = value.text
            case "ListBucketResult/Contents/Key": key = value.text
            case "ListBucketResult/Contents/Size": size = Int64(value.text)
            case "ListBucketResult/Contents":
                guard let known = size, known >= 0 else { return nil }
                objects.append(StoredObject(name: key, size: known))
                (key, size) = ("", nil)
            default: break
            }
        }
        if isEncoded {
            for index in objects.indices {
                guard let name = PercentEncoding.decode(objects[index].name, plusIsSpace: true) else { return nil }
                objects[index].name = name
            }
        }
        if !isTruncated { continuation = "" }
        // Without the word for the next page the list would end too early.
        if isTruncated, continuation.isEmpty { return nil }
    }
}

/// "bytes 0-8388607/12345678"
struct ContentRange: Equatable {
    let first: Int64
    let size: Int64

    init?(_ text: String) {
        let parts = text.split { " -/".contains($0) }
        guard parts.count == 4, parts[0] == "bytes", let first = Int64(parts[1]), let last = Int64(parts[2]),
            let size = Int64(parts[3]), first <= last, last < size
        else { return nil }
        (self.first, self.size) = (first, size)
    }
}
