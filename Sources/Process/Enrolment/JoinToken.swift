import Addresses
import Bytes
import Digests

/// What `quorate invite` prints and `quorate join` reads.
///
/// `quorate1.` is followed by base64url of: the role (1 byte), the expiry (8, big-endian), the pin (32), the secret (16), the addresses
/// separated by commas, and the first 4 bytes of the SHA-256 of all that.
public struct JoinToken: Equatable, Sendable {
    public enum Role: UInt8, Sendable { case member = 1, proxy = 2 }

    public static let secretBytes: Int = 16
    public static let prefix: String = "quorate1."
    private static let checksumBytes: Int = 4

    public let role: Role
    /// Seconds since 1970.
    public let expiry: Int64
    /// SHA-256 of the client CA's public key.
    public let pin: [UInt8]
    public let secret: [UInt8]
    public let addresses: [EndpointAddress]

    public init(role: Role, expiry: Int64, pin: [UInt8], secret: [UInt8], addresses: [EndpointAddress]) {
        self.role = role
        self.expiry = expiry
        self.pin = pin
        self.secret = secret
        self.addresses = addresses
    }

    /// No error quotes the text, because it may hold a secret.
    public init(parsing text: String) throws(EnrolmentError) {
        guard text.hasPrefix(Self.prefix) else {
            throw EnrolmentError("this is not a join token: a token starts with \(Self.prefix)")
        }
        let damaged = EnrolmentError("the token was altered or is incomplete: its checksum does not match")
        let digits = String(text.dropFirst(Self.prefix.count).map { $0 == "-" ? "+" : $0 == "_" ? "/" : $0 })
        guard var rest = Array(digits.utf8).withUnsafeBytes(Base64.decode)?[...] else { throw damaged }
        func take(_ count: Int) -> [UInt8] {
            defer { rest = rest.dropFirst(count) }
            return Array(rest.prefix(count))
        }
        guard let role = take(1).first.flatMap(Role.init) else { throw damaged }
        let expiry = take(8).reduce(0 as Int64) { $0 &<< 8 | Int64($1) }
        let (pin, secret) = (take(32), take(Self.secretBytes))
        let addresses = String(decoding: rest.dropLast(Self.checksumBytes), as: UTF8.self).split(separator: ",")
            .compactMap { try? EndpointAddress(parsing: "https://" + $0) }
        self.init(role: role, expiry: expiry, pin: pin, secret: secret, addresses: addresses)
        guard !addresses.isEmpty, self.text == text else { throw damaged }
    }

    public var text: String {
        let bytes =
            [role.rawValue] + Self.bytes(expiry) + pin + secret + Array(addresses.map(\.authority).joined(separator: ",").utf8)
        let digits = Base64.encode(bytes + SHA256.digest(bytes).prefix(Self.checksumBytes))
        return Self.prefix + String(digits.map { $0 == "+" ? "-" : $0 == "/" ? "_" : $0 })
    }

    /// A proxy token's secret. It is derived from the client CA's key, so that every member can verify it without shared state.
    public static func proxySecret(expiry: Int64, authorityKey: String) -> [UInt8] {
        let message = Array("quorate proxy token".utf8) + bytes(expiry)
        return Array(HMACSHA256.code(message, key: Array(authorityKey.utf8)).prefix(secretBytes))
    }

    /// Identifies a secret without revealing it. Comparing these takes no time that depends on the secret.
    public static func fingerprint(_ secret: [UInt8]) -> String { SHA256.digest(secret).map(GoText.hexadecimal).joined() }

    private static func bytes(_ number: Int64) -> [UInt8] {
        (0..<8).reversed().map { UInt8(truncatingIfNeeded: number >> ($0 * 8)) }
    }
}
