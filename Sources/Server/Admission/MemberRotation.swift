import Bytes
import Configuration
import Enrolment
import Synchronization
import TLS
import Telemetry

/// Carries out the steps of `quorate cert rotate-ca` on this member. Needs no quorum.
final class MemberRotation: Sendable {
    private let configuration: MemberConfiguration
    private let connections: RevocationGuard
    private let log: Log
    /// Passes ``successor`` on to the proxies.
    private let announce: @Sendable (String) -> Void
    /// A subset of the rotation's proxies.
    private let followers: Mutex<Set<String>> = Mutex([])

    init(
        _ configuration: MemberConfiguration, _ connections: RevocationGuard, _ log: Log,
        announce: @escaping @Sendable (String) -> Void
    ) {
        self.configuration = configuration
        self.connections = connections
        self.log = log
        self.announce = announce
        announce(successor)
    }

    private var pki: PKIDirectory { PKIDirectory(configuration.pkiDirectory) }

    /// The fingerprint of the new CA while proxies should move to it; otherwise empty.
    var successor: String { (try? pki.rotation()).flatMap { $0.stage == .switched ? $0.id : nil } ?? "" }

    /// To be called when the proxy has been issued a certificate.
    func noteFollower(_ proxy: String) {
        guard let rotation = try? pki.rotation(), rotation.stage == .switched,
            (try? pki.confirms(proxy: proxy, in: rotation)) == true
        else { return }
        followers.withLock { _ = $0.insert(proxy) }
    }

    func report(listsUsers: Bool) throws -> RotationReport {
        try requireManagedFiles()
        let rotation: Rotation? = try pki.rotation()
        return RotationReport(
            keyHash: try KeyPair(file: pki.memberKeyFile).publicKeyHash(), rotation: rotation,
            users: listsUsers ? connections.users : [],
            followers: listsUsers ? followers.withLock { Array($0) } : [])
    }

    /// One at a time, and not during a join.
    func perform(_ request: JSON, from peer: EnrolmentPeer) throws {
        try requireManagedFiles()
        defer { announce(successor) }
        let participant: RotationParticipant = RotationParticipant(
            pki, reissue: { [self] in try MemberRenewal.renewNow(configuration, log) }, retire: connections.retire)
        guard let rotation = try participant.perform(request, caller: peer.certificate.publicKeyHash) else { return }
        if rotation.stage == .trusting { followers.withLock { $0 = [] } }
        log.info("took a step in replacing the CAs", ["stage": .string("\(rotation.stage)"), "ca": .string(rotation.id)])
    }

    /// A file elsewhere would keep its old contents, and the members would reject each other.
    private func requireManagedFiles() throws(EnrolmentError) {
        guard pki.issuesCertificates else { throw EnrolmentError("\(pki.path) has no CA key") }
        let (client, peer) = (configuration.clientSecurity, configuration.peerSecurity)
        let files: [(setting: String, actual: String, managed: String)] = [
            ("cert-file", client.certificateFile, pki.certificateFile(.server)),
            ("client-cert-file", client.clientCertificateFile, pki.certificateFile(.admin)),
            ("trusted-ca-file", client.trustedAuthorityFile, pki.bundleFile(.client)),
            ("peer-cert-file", peer.certificateFile, pki.certificateFile(.peer)),
            ("peer-client-cert-file", peer.clientCertificateFile, pki.certificateFile(.peer)),
            ("peer-trusted-ca-file", peer.trustedAuthorityFile, pki.bundleFile(.peer)),
        ]
        if let file = files.first(where: { !$0.actual.isEmpty && $0.actual != $0.managed }) {
            throw EnrolmentError(
                "its \(file.setting) is \(file.actual), which Quorate does not manage: set it to \(file.managed)")
        }
    }
}
