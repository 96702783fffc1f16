import Bytes
import TLS

/// A member's side of a rotation: validates the steps that a ``RotationCoordinator`` sends, and applies them to its `pki-dir`.
public struct RotationParticipant {
    private let pki: PKIDirectory
    private let reissue: () throws -> Void
    private let retire: (Rotation) throws -> Void

    /// - Parameters:
    ///   - reissue: brings the member's certificates in line with its CAs, as it also does at every start.
    ///   - retire: closes the connections that rely on the old CAs.
    public init(_ pki: PKIDirectory, reissue: @escaping () throws -> Void, retire: @escaping (Rotation) throws -> Void) {
        (self.pki, self.reissue, self.retire) = (pki, reissue, retire)
    }

    /// Returns the rotation if it has entered a new stage. Calls must not overlap.
    /// - Parameter caller: the hash of the public key that the caller has proved to have.
    public func perform(_ request: JSON, caller: [UInt8]) throws -> Rotation? {
        guard let step = RotationStage(request) else { throw EnrolmentError("the rotation request is malformed") }
        let stored: Rotation? = try pki.rotation()
        var rotation: Rotation
        if let offer = request["offer"] {
            rotation = Rotation(offer: offer)
            guard stored?.id != rotation.id else { return nil }
            guard stored?.isUnderWay != true else { throw EnrolmentError("another rotation of the CAs is under way") }
            try Self.requireProof(request, of: pki.authority(.peer).certificate, caller: caller)
            guard step == .trusting else { throw EnrolmentError("the rotation request is malformed") }
            rotation.origin = Rotation.fingerprint(caller)
        } else {
            guard let stored else { throw EnrolmentError("no rotation of the CAs is under way") }
            rotation = stored
            try Self.requireProof(request, of: rotation.certificate(.peer), caller: caller)
        }
        rotation.proxies = try pki.confirmedProxies(of: rotation).union(request.texts(of: "confirm"))
        rotation.proxies.subtract(request.texts(of: "abandon"))
        guard rotation.proxies.count <= Rotation.mostProxies else {
            throw EnrolmentError("at most \(Rotation.mostProxies) proxies can follow a rotation")
        }
        let isDue: Bool = try RotationSequence.isDue(step, at: rotation.stage)
        if isDue { try enter(step, &rotation) }
        try pki.store(rotation)
        // Drops the bridge from the server's chain.
        if step == .finished { try reissue() }
        return isDue ? rotation : nil
    }

    private func enter(_ stage: RotationStage, _ rotation: inout Rotation) throws {
        switch stage {
        case .unaware, .switched: break
        case .trusting: try pki.trust(&rotation)
        case .issuing:
            try pki.installKeys(of: rotation)
            try reissue()
        case .finished:
            try pki.trustOnly(rotation)
            try retire(rotation)
        }
        rotation.stage = stage
    }

    /// The caller shows a certificate for its own key from the peer CA. After the first step that is the new one, so the old keys
    /// cannot steer a rotation.
    private static func requireProof(_ request: JSON, of authority: CertificateDetails, caller: [UInt8]) throws(EnrolmentError) {
        guard let proof = CertificateDetails.all(in: request.text(of: "proof")).first, proof.isSigned(by: authority),
            proof.publicKeyHash == caller
        else { throw EnrolmentError("only a host with the peer CA's key may replace the CAs") }
    }
}
