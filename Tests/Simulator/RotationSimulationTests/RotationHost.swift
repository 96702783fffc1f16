import Bytes
import Enrolment
import Glibc
import LinuxHost
import TLS

/// A member's real `pki-dir`, and the shipped code that changes it.
final class RotationHost {
    enum Crash: CaseIterable, Error { case withinStep, beforeStoringStage }

    private static let lifetime: Int64 = 86_400

    let name: String
    let pki: PKIDirectory
    let keyHash: [UInt8]
    private(set) var isUp: Bool = false

    init(_ name: String, in folder: String, authorities: [CertificateAuthority]) throws {
        self.name = name
        pki = PKIDirectory(folder + "/" + name)
        for (authority, signer) in zip(PKIDirectory.Authority.allCases, authorities) { try pki.install(signer, as: authority) }
        keyHash = try pki.memberKey().publicKeyHash()
        try start()
    }

    deinit {
        for file in (try? LinuxDisk().list(pki.path)) ?? [] { try? LinuxDisk().remove(pki.path + "/" + file) }
        rmdir(pki.path)
    }

    func start() throws {
        try reissue()
        isUp = true
    }

    func stop() { isUp = false }

    func report() throws -> RotationReport {
        try RotationReport(RotationReport(keyHash: keyHash, rotation: pki.rotation(), users: [], followers: []).json)
    }

    func perform(_ request: JSON, caller: [UInt8], crash: Crash? = nil) throws {
        let before: String? = try? PrivateFile.read(pki.rotationFile)
        let participant: RotationParticipant = RotationParticipant(
            pki, reissue: { if crash == .withinStep { throw Crash.withinStep } else { try self.reissue() } },
            retire: { _ in if crash == .withinStep { throw Crash.withinStep } })
        do { _ = try participant.perform(request, caller: caller) } catch Crash.withinStep {}
        guard let crash else { return }
        stop()
        guard crash == .beforeStoringStage else { return }
        if let before {
            try PrivateFile.write(before, to: pki.rotationFile)
        } else if PrivateFile.exists(pki.rotationFile) {
            try LinuxDisk().remove(pki.rotationFile)
        }
    }

    func bundle(_ authority: PKIDirectory.Authority) throws -> [CertificateDetails] {
        try CertificateDetails.all(inFile: pki.bundleFile(authority))
    }

    func isAccepted(as use: PKIDirectory.Use, by bundle: [CertificateDetails]) throws -> Bool {
        let chain: [CertificateDetails] = try CertificateDetails.all(inFile: pki.certificateFile(use))
        return bundle.contains { chain[0].rejection(issuers: chain.dropFirst() + [$0]) == nil }
    }

    private func reissue() throws {
        for use in PKIDirectory.Use.allCases {
            let signer: CertificateAuthority = try pki.authority(use.authority)
            let chain: [CertificateDetails] = (try? CertificateDetails.all(inFile: pki.certificateFile(use))) ?? []
            if chain.first?.isSigned(by: signer.certificate) == true, try Array(chain.dropFirst()) == pki.intermediates(for: use)
            {
                continue
            }
            try pki.issue(use, by: signer, member: name, hosts: ["127.0.0.1"], optionalHosts: [], seconds: Self.lifetime)
        }
    }
}
