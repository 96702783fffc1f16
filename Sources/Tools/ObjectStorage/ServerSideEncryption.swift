import HTTP

/// How the server is asked to encrypt the objects that it stores.
public struct ServerSideEncryption: Equatable, Sendable {
    public enum Method: String, Sendable {
        case s3 = "AES256"
        case kms = "aws:kms"
        case dualLayerKMS = "aws:kms:dsse"
    }

    private let method: Method
    private let kmsKeyID: String

    /// nil if the method takes no key, or if the key's ID cannot be sent.
    /// - Parameter kmsKeyID: empty for the account's default key.
    public init?(_ method: Method, kmsKeyID: String = "") {
        guard method != .s3 || kmsKeyID.isEmpty, kmsKeyID.isVisibleASCII else { return nil }
        (self.method, self.kmsKeyID) = (method, kmsKeyID)
    }

    /// For the request that creates an object. S3 rejects them on a part.
    var fields: [HTTPField] {
        [HTTPField("x-amz-server-side-encryption", method.rawValue)]
            + (kmsKeyID.isEmpty ? [] : [HTTPField("x-amz-server-side-encryption-aws-kms-key-id", kmsKeyID)])
    }
}
