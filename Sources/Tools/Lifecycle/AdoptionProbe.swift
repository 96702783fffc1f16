import Addresses
import CommandLine
import Configuration
import Enrolment
import LocalHost
import MemberAccess
import Records
import TLS

/// Tests certificates like the new ones at every member's peer port, before anything is changed.
struct AdoptionProbe {
    /// Long enough for the backdating to cover small differences between clocks. The key is deleted at once.
    private static let seconds: Int64 = 86_400

    private let client: MemberClient = MemberClient()
    private let configuration: MemberConfiguration
    private let asMember: TLSClientSettings
    /// Differs only in its organization, which etcd and earlier releases ignore.
    private let asClient: TLSClientSettings

    init(_ configuration: MemberConfiguration, _ certificates: AdoptedCertificates, scratch: String) throws {
        self.configuration = configuration
        let key: KeyPair = try KeyPair()
        var settings: TLSClientSettings = HostMember.peerSecurity(configuration)
        settings.keyFile = scratch + "/probe.key"
        try PrivateFile.write(key.pem(), to: settings.keyFile)
        func credentials(_ organization: String, file: String) throws -> TLSClientSettings {
            var profile: CertificateProfile = certificates.profile(.peer)
            (profile.organization, settings.certificateFile) = (organization, scratch + "/" + file)
            try PrivateFile.write(
                certificates.peer.signer.issue(profile, for: key, seconds: Self.seconds).pem, to: settings.certificateFile)
            return settings
        }
        asMember = try credentials(Holder.memberOrganization, file: "member.pem")
        asClient = try credentials(Holder.clientOrganization, file: "client.pem")
    }

    /// Returns the members.
    func run() throws -> [MemberRecord] {
        let own: [String] = configuration.initialAdvertisePeerURLs.map(\.description)
        let members: [MemberRecord] = try contact(configuration.name, at: own)
        for member in members where member.peerURLs != own {
            _ = try contact(member.name.isEmpty ? MemberIdentity.text(member.id) : member.name, at: member.peerURLs)
        }
        return members
    }

    /// A timeout says nothing about the certificate, so the request is repeated.
    private func get(_ address: EndpointAddress, _ settings: TLSClientSettings) -> Result<[MemberRecord]?, MemberClient.Problem> {
        var attempts: Int = 1
        while true {
            let result: Result<[MemberRecord]?, MemberClient.Problem> = client.members(atPeer: address, settings)
            guard case .failure(let failure) = result, failure.isTimeout, attempts < 4 else { return result }
            attempts += 1
        }
    }

    /// Returns the member's view of the membership.
    private func contact(_ name: String, at urls: [String]) throws -> [MemberRecord] {
        var problem: String = "it has no https peer URL"
        for address in urls.compactMap({ try? EndpointAddress(parsing: $0) }) where address.isSecure {
            switch get(address, asMember) {
            case .failure(let failure): problem = "\(address.authority): \(failure.reason)"
            case .success(nil): problem = "\(address.authority): it does not list the members"
            case .success(let members?):
                guard case .failure(let failure) = get(address, asClient) else {
                    throw CommandFailure(
                        "\(name) runs etcd or an older release, or has no peer-trusted-ca-file, so its peer port cannot reject "
                            + "the certificates of clients: upgrade it first")
                }
                guard failure.isTimeout else { return members }
                problem = "\(address.authority): \(failure.reason)"
            }
        }
        throw CommandFailure(
            "cannot connect to \(name) with the new peer certificate (\(problem)): "
                + "every member must be running and trust this CA, and the clocks must agree")
    }
}
