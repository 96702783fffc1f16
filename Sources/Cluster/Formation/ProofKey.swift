import Bytes
import Enrolment
import TLS

/// Signs or verifies the statement that one end of a TLS session has a secret.
struct ProofKey: Sendable {
    struct Statement {
        enum Direction { case request, response }

        let bytes: [UInt8]

        init(_ direction: Direction, _ role: JoinToken.Role, binding: [UInt8]) {
            bytes = Array("quorate proof 1".utf8) + [direction == .request ? 1 : 2, role.rawValue] + binding
        }
    }

    private let key: SignatureKey
    /// Empty for a key that only verifies.
    let seed: [UInt8]
    let publicKey: [UInt8]

    init(seed: [UInt8]) throws(EnrolmentError) { try self.init(.ed25519(seed: seed), seed: seed) }

    init(publicKey: [UInt8]) throws(EnrolmentError) { try self.init(.ed25519(publicKey: publicKey), seed: []) }

    private init(_ key: SignatureKey?, seed: [UInt8]) throws(EnrolmentError) {
        guard let key, let publicKey = key.rawPublicKey else { throw EnrolmentError("OpenSSL cannot use this Ed25519 key") }
        (self.key, self.seed, self.publicKey) = (key, seed, publicKey)
    }

    var text: String { Base64.encode(publicKey) }

    /// Empty if OpenSSL fails, which the other end rejects.
    func sign(_ statement: Statement) -> String { Base64.encode(key.sign(statement.bytes) ?? []) }

    func verifies(_ proof: String, of statement: Statement) -> Bool { key.verifies(Self.decode(proof), of: statement.bytes) }

    /// Empty unless the text is base64. The unsafe buffer is only what the decoder takes.
    static func decode(_ text: String) -> [UInt8] { Array(text.utf8).withUnsafeBytes(Base64.decode) ?? [] }
}
