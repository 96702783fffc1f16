import Addresses
import Bytes
import CommandLine
import Enrolment
import LinuxHost
import Rebuild
import TLS

/// A member that has proved to have a server certificate from the token's CA. Only then may it receive the secret.
struct PinnedCluster {
    /// A wrong address should not take the whole timeout.
    private static let contactSeconds: Int64 = 30

    static let query: JSON = .fields(["lineage": .bool(true)])

    let address: EndpointAddress
    /// The IDs of the cluster's predecessors, and then its own. Empty from earlier releases.
    let lineage: [UInt64]
    private let client: EnrolmentClient
    private let scratchFiles: [String]

    /// - Parameters:
    ///   - keyFile: this host's own key; unused if the options have credentials.
    ///   - directory: for temporary files, until ``close()``.
    init(_ token: JoinToken, _ options: NodeOptions, keyFile: String, directory: String, timeout: Int64) throws {
        let own = ProxyCredentials(
            certificateFile: directory + "/join.pem", keyFile: keyFile, bundleFile: directory + "/pinned.pem")
        scratchFiles = [own.certificateFile, own.bundleFile]
        if let credentials = options.credentials {
            guard try CertificateDetails.all(inFile: credentials.bundle).contains(where: { $0.publicKeyHash == token.pin }) else {
                throw CommandFailure("\(credentials.bundle) does not contain the CA that the token names")
            }
        } else {
            let profile = CertificateProfile(.client, organization: "Quorate join", unit: options.name)
            try PrivateFile.write(KeyPair(file: keyFile).selfSigned(profile, seconds: 86_400).pem, to: own.certificateFile)
        }
        let settings = options.credentials?.settings ?? own.settings
        (address, client, lineage) = try Progress.retry(seconds: min(timeout, Self.contactSeconds)) {
            var problems: [EnrolmentError] = []
            for address in token.addresses {
                do {
                    if options.credentials == nil {
                        try PrivateFile.write(Self.pinnedAuthority(at: address, token, settings).pem, to: own.bundleFile)
                    }
                    let client = try EnrolmentClient(settings)
                    let (_, clock, lineage) = try Self.authorities(client, at: address)
                    if let clock, clock.isNotable { Progress.warn("\(clock)") }
                    return (address, client, lineage)
                } catch let error as EnrolmentError { problems.append(error) }
            }
            let kind = problems.first { $0.kind != .refused }?.kind ?? .refused
            let remedy: [String] =
                kind == .unreachable ? ["check that the member is running, and that no firewall blocks its port"] : []
            throw EnrolmentError((problems.map(\.description) + remedy).joined(separator: "; "), kind)
        }
        Progress.done("verified the CA of \(address.authority)", isChange: false)
    }

    func send(_ route: EnrolmentRoute, _ body: JSON, seconds: Int64) throws -> JSON {
        try Progress.retry(seconds: seconds) { try client.send(route, body, to: address) }
    }

    func close() throws { for path in scratchFiles { try LinuxDisk().removeIfPresent(path) } }

    private static func pinnedAuthority(
        at address: EndpointAddress, _ token: JoinToken, _ settings: TLSClientSettings
    ) throws -> CertificateDetails {
        var unverified = settings
        (unverified.skipsVerification, unverified.trustedAuthorityFile) = (true, "")
        let (offered, clock, _) = try authorities(EnrolmentClient(unverified), at: address)
        guard let pinned = offered.filter({ $0.publicKeyHash == token.pin }).max(by: { $0.notAfter < $1.notAfter }) else {
            throw EnrolmentError("the CA of \(address.authority) does not match the token, which is for another cluster")
        }
        if let clock, clock.breaksCertificates {
            throw EnrolmentError("\(clock) at \(address.authority): correct the wrong one, and run this command again")
        }
        return pinned
    }

    private static func authorities(_ client: EnrolmentClient, at address: EndpointAddress) throws(EnrolmentError)
        -> (bundle: [CertificateDetails], clock: ClockDifference?, lineage: [UInt64])
    {
        let sent: Int64 = SystemClock.wallSeconds()
        let response: JSON = try client.send(.authorities, query, to: address)
        let clock = Int64(response.text(of: "time")).map {
            ClockDifference(memberTime: $0, sent: sent, received: SystemClock.wallSeconds())
        }
        return (CertificateDetails.all(in: response.text(of: "ca")), clock, response["lineage"]?.ids ?? [])
    }
}
