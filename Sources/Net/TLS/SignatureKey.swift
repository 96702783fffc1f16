import COpenSSL

/// How JSON Web Tokens are signed (RFC 7518, section 3; RFC 8037).
public enum SignatureAlgorithm: String, CaseIterable, Sendable {
    case hs256 = "HS256"
    case hs384 = "HS384"
    case hs512 = "HS512"
    case rs256 = "RS256"
    case rs384 = "RS384"
    case rs512 = "RS512"
    case ps256 = "PS256"
    case ps384 = "PS384"
    case ps512 = "PS512"
    case es256 = "ES256"
    case es384 = "ES384"
    case es512 = "ES512"
    case edDSA = "EdDSA"

    /// A key that both sides know.
    public var isSymmetric: Bool { rawValue.hasPrefix("HS") }
    fileprivate var isPSS: Bool { rawValue.hasPrefix("PS") }

    fileprivate var digest: OpaquePointer? {
        switch self {
        case .hs256, .rs256, .ps256, .es256: EVP_sha256()
        case .hs384, .rs384, .ps384, .es384: EVP_sha384()
        case .hs512, .rs512, .ps512, .es512: EVP_sha512()
        case .edDSA: nil
        }
    }

    /// Bytes of each of the two numbers in a signature; nil where it is no such pair.
    fileprivate var numberLength: Int32? {
        switch self {
        case .es256: 32
        case .es384: 48
        case .es512: 66
        default: nil
        }
    }

    /// What a key has to be for it.
    fileprivate func suits(_ key: OpaquePointer) -> Bool {
        let kind = EVP_PKEY_get_base_id(key)
        return switch self {
        case .hs256, .hs384, .hs512: false
        case .rs256, .rs384, .rs512, .ps256, .ps384, .ps512: kind == EVP_PKEY_RSA
        case .es256: kind == EVP_PKEY_EC && EVP_PKEY_get_bits(key) == 256
        case .es384: kind == EVP_PKEY_EC && EVP_PKEY_get_bits(key) == 384
        case .es512: kind == EVP_PKEY_EC && EVP_PKEY_get_bits(key) == 521
        case .edDSA: kind == EVP_PKEY_ED25519
        }
    }
}

/// A key that signs, or only verifies.
public final class SignatureKey: @unchecked Sendable {
    // Neither changes after init, and OpenSSL's keys may be read by several threads at once (openssl-threads(7)).
    private let key: PrivateKey?
    private let secret: [UInt8]
    private let algorithm: SignatureAlgorithm

    private init(_ algorithm: SignatureAlgorithm, key: PrivateKey? = nil, secret: [UInt8] = []) {
        self.algorithm = algorithm
        self.key = key
        self.secret = secret
    }

    /// The key that signs: a PEM file, or for symmetric algorithms all bytes of the file.
    public static func signing(_ path: String, _ algorithm: SignatureAlgorithm) throws(TLSError) -> SignatureKey {
        if algorithm.isSymmetric {
            let secret = try CredentialFiles.contents(path)
            guard !secret.isEmpty else { throw .file(path: path, reason: "the file is empty") }
            return SignatureKey(algorithm, secret: secret)
        }
        return try checked(try CredentialFiles.key(path), path, algorithm)
    }

    /// Keys that only verify, of which a file may hold several.
    public static func verifying(_ path: String, _ algorithm: SignatureAlgorithm) throws(TLSError) -> [SignatureKey] {
        var keys: [SignatureKey] = []
        for key in try CredentialFiles.publicKeys(path) { keys.append(try checked(key, path, algorithm)) }
        return keys
    }

    /// The Ed25519 key with this seed; nil unless it has 32 bytes.
    public static func ed25519(seed: [UInt8]) -> SignatureKey? {
        ed25519(owning: EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, nil, seed, seed.count))
    }

    public static func ed25519(publicKey: [UInt8]) -> SignatureKey? {
        ed25519(owning: EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, nil, publicKey, publicKey.count))
    }

    private static func ed25519(owning pointer: OpaquePointer?) -> SignatureKey? {
        LibraryErrors.clear()
        return pointer.map { SignatureKey(.edDSA, key: PrivateKey(owning: $0)) }
    }

    /// nil unless this is an Ed25519 key.
    public var rawPublicKey: [UInt8]? {
        defer { LibraryErrors.clear() }
        var (bytes, count): ([UInt8], Int) = (Array(repeating: 0, count: 32), 32)
        return key?.withPointer { EVP_PKEY_get_raw_public_key($0, &bytes, &count) } == 1 ? bytes : nil
    }

    private static func checked(
        _ key: PrivateKey, _ path: String, _ algorithm: SignatureAlgorithm
    ) throws(TLSError) -> SignatureKey {
        guard key.withPointer({ algorithm.suits($0) }) else {
            throw .file(path: path, reason: "wrong key type for \(algorithm.rawValue)")
        }
        return SignatureKey(algorithm, key: key)
    }

    /// Both have the same public part.
    public func isPair(with other: SignatureKey) -> Bool {
        guard let key, let otherKey = other.key else { return false }
        return key.withPointer { own in otherKey.withPointer { EVP_PKEY_eq(own, $0) == 1 } }
    }

    // MARK: Signing

    /// nil where the library fails.
    public func sign(_ message: [UInt8]) -> [UInt8]? {
        defer { LibraryErrors.clear() }
        guard let key else { return authenticationCode(of: message) }
        return key.withPointer { key in
            withContext { context in
                var settings: OpaquePointer?
                guard EVP_DigestSignInit(context, &settings, algorithm.digest, nil, key) == 1,
                    pad(settings, RSA_PSS_SALTLEN_DIGEST)
                else { return nil }
                var length = 0
                guard EVP_DigestSign(context, nil, &length, message, message.count) == 1 else { return nil }
                var signature = [UInt8](repeating: 0, count: length)
                guard EVP_DigestSign(context, &signature, &length, message, message.count) == 1 else { return nil }
                let made = Array(signature.prefix(length))
                return algorithm.numberLength.map { Self.numbers(in: made, $0) } ?? made
            }
        }
    }

    public func verifies(_ signature: [UInt8], of message: [UInt8]) -> Bool {
        defer { LibraryErrors.clear() }
        guard let key else {
            guard let expected = authenticationCode(of: message), expected.count == signature.count else { return false }
            return CRYPTO_memcmp(expected, signature, expected.count) == 0
        }
        let given = algorithm.numberLength.map { Self.encoded(signature, $0) } ?? signature
        guard let given else { return false }
        return key.withPointer { key in
            withContext { context in
                var settings: OpaquePointer?
                guard EVP_DigestVerifyInit(context, &settings, algorithm.digest, nil, key) == 1,
                    pad(settings, RSA_PSS_SALTLEN_AUTO)
                else { return nil }
                return EVP_DigestVerify(context, given, given.count, message, message.count) == 1
            } ?? false
        }
    }

    private func withContext<Result>(_ body: (OpaquePointer) -> Result?) -> Result? {
        guard let context = EVP_MD_CTX_new() else { return nil }
        defer { EVP_MD_CTX_free(context) }
        return body(context)
    }

    private func pad(_ settings: OpaquePointer?, _ saltLength: Int32) -> Bool {
        guard algorithm.isPSS else { return true }
        return EVP_PKEY_CTX_set_rsa_padding(settings, RSA_PKCS1_PSS_PADDING) == 1
            && EVP_PKEY_CTX_set_rsa_pss_saltlen(settings, saltLength) == 1
    }

    private func authenticationCode(of message: [UInt8]) -> [UInt8]? {
        var code = [UInt8](repeating: 0, count: 64)
        var length: UInt32 = 0
        guard HMAC(algorithm.digest, secret, Int32(clamping: secret.count), message, message.count, &code, &length) != nil else {
            return nil
        }
        return Array(code.prefix(Int(length)))
    }

    // MARK: The two numbers of an ECDSA signature: OpenSSL has them in DER, tokens one after the other

    private static func numbers(in signature: [UInt8], _ length: Int32) -> [UInt8]? {
        signature.withUnsafeBufferPointer { bytes in
            var position = bytes.baseAddress
            guard let pair = d2i_ECDSA_SIG(nil, &position, bytes.count) else { return nil }
            defer { ECDSA_SIG_free(pair) }
            var numbers = [UInt8](repeating: 0, count: Int(length) * 2)
            let isWritten = numbers.withUnsafeMutableBufferPointer { room in
                guard let start = room.baseAddress else { return false }
                return BN_bn2binpad(ECDSA_SIG_get0_r(pair), start, length) == length
                    && BN_bn2binpad(ECDSA_SIG_get0_s(pair), start + Int(length), length) == length
            }
            return isWritten ? numbers : nil
        }
    }

    private static func encoded(_ numbers: [UInt8], _ length: Int32) -> [UInt8]? {
        guard numbers.count == Int(length) * 2, let pair = ECDSA_SIG_new() else { return nil }
        defer { ECDSA_SIG_free(pair) }
        let first = BN_bin2bn(Array(numbers.prefix(Int(length))), length, nil)
        let second = BN_bin2bn(Array(numbers.suffix(Int(length))), length, nil)
        guard ECDSA_SIG_set0(pair, first, second) == 1 else {
            BN_free(first)
            BN_free(second)
            return nil
        }
        var der = [UInt8](repeating: 0, count: max(0, Int(i2d_ECDSA_SIG(pair, nil))))
        let written = der.withUnsafeMutableBufferPointer { room in
            var position = room.baseAddress
            return i2d_ECDSA_SIG(pair, &position)
        }
        return written > 0 ? der : nil
    }
}
