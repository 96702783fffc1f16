import Bytes
import CommandLine

/// Credentials as a source returns them.
struct IssuedCredentials: Equatable, Sendable {
    let credentials: StorageCredentials
    /// In seconds of the Unix epoch; nil if they do not expire.
    var expiration: Int64?
}

/// Errors never quote a response, because it may contain a secret.
extension IssuedCredentials {
    /// The output of a process, or the response of a container's agent or of the instance metadata service.
    /// - Parameter isVersioned: a process has to state the version of its format.
    init(json bytes: [UInt8], from place: String, isVersioned: Bool = false) throws(ObjectStorageProblem) {
        guard let json = try? JSON(parsing: bytes), json.object != nil else {
            throw ObjectStorageProblem(.malformed, place, "the response is not a JSON object")
        }
        guard !isVersioned || json["Version"]?.int64 == 1 else {
            throw ObjectStorageProblem(.malformed, place, "the response lacks \"Version\": 1")
        }
        try self.init(from: place) { name in json[name]?.string ?? (name == "SessionToken" ? json["Token"]?.string : nil) }
    }

    /// The response of STS.
    init(xml bytes: [UInt8], from place: String) throws(ObjectStorageProblem) {
        let values = XMLValues.read(bytes) ?? []
        try self.init(from: place) { name in
            values.first { $0.path.hasSuffix("/Credentials/" + name) }.map { $0.text.filter { !$0.isWhitespace } }
        }
    }

    private init(from place: String, field: (String) -> String?) throws(ObjectStorageProblem) {
        guard let id = field("AccessKeyId"), let secret = field("SecretAccessKey"), !id.isEmpty, !secret.isEmpty else {
            throw ObjectStorageProblem(.malformed, place, "the response lacks AccessKeyId or SecretAccessKey")
        }
        credentials = StorageCredentials(keyID: id, secret: secret, sessionToken: field("SessionToken") ?? "")
        guard credentials.isPrintable else {
            throw ObjectStorageProblem(.malformed, place, "the access key contains whitespace or invalid characters")
        }
        guard let text = field("Expiration"), !text.isEmpty else { return }
        // Some programs leave out the zone, and mean UTC.
        expiration = TimeText.parse(text) ?? TimeText.parse(text + "Z")
        guard expiration != nil else { throw ObjectStorageProblem(.malformed, place, "Expiration is not an RFC 3339 time") }
    }
}
