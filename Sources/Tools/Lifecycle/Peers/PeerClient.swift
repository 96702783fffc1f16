import Addresses
import Bytes
import DataFiles
import Enrolment
import Formation
import Glibc
import LinuxHost
import Rebuild
import TLS

/// Queries the hosts of `--peers`. The secret authenticates both ends, so their certificates are not verified.
final class PeerClient {
    /// For a member that is paused. One that is unreachable takes five seconds.
    private static let reportTimeout: Duration = .seconds(10)

    let peers: PeerList
    let secret: JoinSecret
    /// A key for this run only.
    let credentials: TLSClientSettings
    private let scratch: ScratchDirectory

    init(_ peers: PeerList, _ secret: JoinSecret, name: String) throws {
        (self.peers, self.secret) = (peers, secret)
        scratch = try ScratchDirectory(in: getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp")
        var settings = TLSClientSettings()
        (settings.certificateFile, settings.keyFile) = (scratch.path + "/cert.pem", scratch.path + "/key.pem")
        settings.skipsVerification = true
        credentials = settings
        let (key, profile) = (try KeyPair(), CertificateProfile(.serverAndClient, organization: "Quorate join", unit: name))
        try PrivateFile.write(key.pem(), to: settings.keyFile)
        try PrivateFile.write(key.selfSigned(profile, seconds: 86_400).pem, to: settings.certificateFile)
    }

    deinit { scratch.remove() }

    /// - Parameter known: reports by position, which need no request.
    func survey(known: [Int: HostReport] = [:]) throws -> PeerSurvey {
        let client = try EnrolmentClient(credentials, timeout: Self.reportTimeout)
        return PeerSurvey(
            Array(peers.addresses.enumerated()).concurrentMap { [secret] position, address in
                (address.description, known[position].map(PeerSurvey.Response.report) ?? Self.query(address, client, secret))
            })
    }

    func offer(for request: TokenRequest, from position: Int) throws -> TokenOffer {
        let (json, binding): (JSON, [UInt8]?) = try EnrolmentClient(credentials)
            .send(.secret, secret.body(request), to: peers.addresses[position], proving: secret.proof)
        return try TokenOffer(secret.content(of: json, binding: binding))
    }

    private static func query(_ address: EndpointAddress, _ client: EnrolmentClient, _ secret: JoinSecret) -> PeerSurvey.Response
    {
        do throws(EnrolmentError) {
            let (json, binding): (JSON, [UInt8]?) = try client.send(.secret, secret.body(nil), to: address, proving: secret.proof)
            if let reason = json["refusal"]?.string { return .refused(reason, cluster: json["cluster"]?.id ?? 0) }
            guard let report = HostReport(try secret.content(of: json, binding: binding)) else {
                throw EnrolmentError("its report is from a later release")
            }
            return .report(report)
        } catch {
            let prefix: String = error.description.hasPrefix(address.authority) ? "" : address.authority + ": "
            let isOlder: Bool = error.kind == .refused && error.suggestsOlderMember
            return .silent(prefix + error.description + (isOlder ? " (\(EnrolmentError.olderMemberRemedy))" : ""))
        }
    }
}
