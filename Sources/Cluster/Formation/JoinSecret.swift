import Bytes
import ClusterIdentity
import Digests
import Enrolment
import TLS

/// The contents of `--secret-file`. The members' secret yields three Ed25519 keys: one for each role, and one for the cluster.
/// The workers' secret is the proxies' private key and the cluster's public key. No error quotes either.
public struct JoinSecret: Sendable {
    private static let proxyPrefix: String = "quorate-proxy1."
    private static let shortest: Int = 32
    private static let advice: String = "create one with: head -c 32 /dev/urandom | base64"

    public let role: JoinToken.Role
    let own: ProofKey
    /// Can sign only if the role is member.
    let cluster: ProofKey
    let proxy: ProofKey
    /// Why the text must not become a cluster's secret. A cluster that has it already keeps accepting it.
    public private(set) var weakness: String?

    public init(file: [UInt8]) throws(EnrolmentError) {
        let lines: [String] = ((try? TextLines.lines(file)) ?? []).map { TextLines.trimmed($0) }.filter { !$0.isEmpty }
        guard !file.isEmpty else { throw EnrolmentError("the file is empty") }
        guard lines.count == 1, let line = lines.first, line.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7f }) else {
            throw EnrolmentError("expected one line of ASCII text without spaces; \(Self.advice)")
        }
        guard !line.hasPrefix(JoinToken.prefix) else { throw EnrolmentError("this is a join token: pass it with --token-file") }
        if line.hasPrefix(Self.proxyPrefix) {
            let bytes: [UInt8] = ProofKey.decode(String(line.dropFirst(Self.proxyPrefix.count)))
            guard bytes.count == 68, Self.proxyText(Array(bytes.prefix(64))) == line else {
                throw EnrolmentError("the workers' secret was altered or is incomplete: its checksum does not match")
            }
            proxy = try ProofKey(seed: Array(bytes[..<32]))
            (role, own, cluster) = (.proxy, proxy, try ProofKey(publicKey: Array(bytes[32..<64])))
            return
        }
        let text: [UInt8] = Array(line.utf8)
        guard text.count >= Self.shortest, Self.looksRandom(text) else {
            throw EnrolmentError("the secret must have at least \(Self.shortest) random characters; \(Self.advice)")
        }
        func derive(_ purpose: String) throws(EnrolmentError) -> ProofKey {
            try ProofKey(seed: HMACSHA256.code(Array("quorate secret 1 \(purpose)".utf8), key: text))
        }
        (role, own, cluster, proxy) = (.member, try derive("member"), try derive("cluster"), try derive("proxy"))
        if Placeholder.matches(line) {
            weakness = "the secret looks like an unfilled placeholder, which others can read; \(Self.advice)"
        }
    }

    /// Catches repetitions and runs such as `abcdef`. No test can show that a text is random.
    private static func looksRandom(_ text: [UInt8]) -> Bool {
        let pairs: [[UInt8]] = zip(text, text.dropFirst()).filter { $0 &+ 1 != $1 }.map { [$0, $1] }
        return Set(text).count >= 7 && Set(pairs).count >= 16
    }

    public var publicKey: String { own.text }

    /// The workers' secret.
    public var proxyText: String { Self.proxyText(proxy.seed + cluster.publicKey) }

    private static func proxyText(_ bytes: [UInt8]) -> String {
        proxyPrefix + Base64.encode(bytes + SHA256.digest(bytes).prefix(4))
    }

    /// What the cluster with these CAs stores of the members' secret.
    public func keys(sealedBy pki: PKIDirectory) throws -> PeerPolicy.Keys {
        PeerPolicy.Keys(
            member: own.text, proxy: proxy.text,
            sealed: Base64.encode(try Self.mask(cluster.seed, for: own.text + proxy.text, pki)),
            authority: Rotation.fingerprint(try KeyPair(file: pki.keyFile(.client)).publicKeyHash()))
    }

    /// The cluster's private key, unless the keys were not sealed with this CA.
    static func unseal(_ keys: PeerPolicy.Keys, _ pki: PKIDirectory) throws -> ProofKey {
        let (sealed, context): ([UInt8], String) = (ProofKey.decode(keys.sealed), keys.member + keys.proxy)
        let seed: [UInt8] = Array(try mask(Array(sealed.prefix(32)), for: context, pki).prefix(32))
        guard try JoinToken.fingerprint(mask(seed, for: context, pki)) == JoinToken.fingerprint(sealed) else {
            throw EnrolmentError("the secret in \(pki.recordFile) was not set with this cluster's CAs")
        }
        return try ProofKey(seed: seed)
    }

    /// Encrypts or decrypts 32 bytes with a pad that is unique to the secret, and appends a MAC. The MAC keeps out a secret
    /// that was written into the backups' copy of the record.
    private static func mask(_ bytes: [UInt8], for context: String, _ pki: PKIDirectory) throws -> [UInt8] {
        let key: [UInt8] = Array(try KeyPair(file: pki.keyFile(.peer)).pem().utf8)
        let masked: [UInt8] = zip(bytes, HMACSHA256.code(Array("quorate pad \(context)".utf8), key: key)).map(^)
        return masked + HMACSHA256.code(Array("quorate seal \(context)".utf8) + masked, key: key)
    }
}
