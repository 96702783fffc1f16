import Configuration
import Enrolment
import Glibc
import LinuxHost
import TLS

extension MemberConfiguration {
    /// Refuses a configuration with which a member would stop enforcing revocations or renewing its certificates.
    /// - Parameter running: the `pki-dir` of the process that is about to be replaced, if there is one.
    public func requireManagedCertificates(running: String = "") throws(ConfigurationError) {
        let disk: LinuxDisk = LinuxDisk()
        let sides: [TransportSecurity] = [clientSecurity, peerSecurity]
        let presented: [String] = sides.flatMap { [$0.certificateFile, $0.clientCertificateFile] }.filter { !$0.isEmpty }
        func directory(_ file: String) -> String { file.isEmpty ? "" : disk.parent(of: disk.resolve(file)) }
        // A template from before `cert adopt` names no managed file, so the usual places are checked too.
        let usual: [String] = [configurationFile, dataDirectory].filter { !$0.isEmpty }.map { disk.parent(of: $0) + "/pki" }
        var candidates: [String] = [running] + (usual + ["/var/lib/quorate/pki"]).filter(hasRun)
        if Self.hasAuthority(pkiDirectory) {
            try requireNoCopy(among: presented)
            // The directory may have been copied to another place, which is fine while the copy has every revoked name.
            let revoked: Set<String>? = try? PKIDirectory(pkiDirectory).revocations().names
            candidates.removeAll { (try? revoked?.isSuperset(of: PKIDirectory($0).revocations().names)) != false }
        } else {
            candidates += sides.map(\.trustedAuthorityFile).map(directory)
        }
        let others: [String] = (presented.map(directory) + candidates).filter(Self.hasAuthority).map(disk.resolve)
        guard let managed = others.first(where: { pkiDirectory.isEmpty || $0 != disk.resolve(pkiDirectory) }) else { return }
        throw ConfigurationError(
            "this member's certificates are managed in \(managed), but pki-dir is \(pkiDirectory.isEmpty ? "not set" : pkiDirectory). "
                + "It would accept revoked clients, or let its certificates expire. Set pki-dir to that directory, "
                + "or follow \"Stop using managed certificates\" in tls.md")
    }

    /// No revocation keeps a client out of these.
    public var clientURLsWithoutCertificates: [EndpointURL] {
        let isRequired: Bool =
            (clientSecurity.requiresClientCertificate || !clientSecurity.trustedAuthorityFile.isEmpty)
            && !clientSecurity.allowsMissingCertificate
        return (listenClientURLs + listenClientHTTPURLs).filter { !$0.isUnixSocket && !($0.isSecure && isRequired) }
    }

    /// An operator's own directory may have a CA key under the same name, but not all of these files.
    private static func hasAuthority(_ path: String) -> Bool {
        let pki: PKIDirectory = PKIDirectory(path)
        let keys: [String] = [pki.keyFile(.client), pki.keyFile(.peer), pki.memberKeyFile]
        return !path.isEmpty && keys.allSatisfy { access($0, F_OK) == 0 }
    }

    /// Whether this member has run with the directory: it is beside the data, as after `init`, or its record has the member's address.
    private func hasRun(with path: String) -> Bool {
        let disk: LinuxDisk = LinuxDisk()
        guard let record = try? PKIDirectory(path).storedRecord(),
            let own = record.members.first(where: { $0.id == record.member })
        else { return false }
        return disk.resolve(disk.parent(of: path) + "/member") == disk.resolve(dataDirectory)
            || initialAdvertisePeerURLs.contains { own.peerURLs.contains($0.description) }
    }

    private func requireNoCopy(among files: [String]) throws(ConfigurationError) {
        let (disk, pki): (LinuxDisk, PKIDirectory) = (LinuxDisk(), PKIDirectory(pkiDirectory))
        let managed: [String] = PKIDirectory.Use.allCases.map { disk.resolve(pki.certificateFile($0)) }
        for file in files where !managed.contains(disk.resolve(file)) {
            guard let certificate = try? CertificateDetails(file: file), certificate.organization == Holder.memberOrganization,
                certificate.publicKeyHash == (try? KeyPair(file: pki.memberKeyFile).publicKeyHash())
            else { continue }
            throw ConfigurationError("\(file) is a copy that would never be renewed: name the certificate in pki-dir \(pki.path)")
        }
    }
}
