import Bytes
import Enrolment
import Simulation
import TLS
import Testing

@Suite struct RotationTests {
    @Test(arguments: seeds(6, long: 12, from: 0)) func nobodyIsRejectedBeforeTheFinish(seed: UInt64) throws {
        let world: RotationWorld = try RotationWorld(seed: seed, members: 1 + Int(seed % 4))
        let oldClients: [CertificateDetails] = [world.oldAuthorities[0].certificate]
        world.faultsLeft = 30
        try world.operate(finishes: false)
        for host in world.hosts {
            #expect(try host.isAccepted(as: .server, by: oldClients))
            #expect(try host.bundle(.client).contains(oldClients[0]))
            #expect(try host.pki.rotation()?.proxies == [RotationWorld.proxy])
        }
        world.faultsLeft = 10
        try world.operate(finishes: true)
        try world.heal()
        let rotation: Rotation = try #require(try world.hosts[0].pki.rotation())
        for host in world.hosts {
            #expect(try host.report().stage == .finished)
            #expect(try !host.isAccepted(as: .server, by: oldClients))
            for authority in PKIDirectory.Authority.allCases {
                #expect(try host.bundle(authority) == [rotation.certificate(authority)])
                #expect(try host.pki.authority(authority).certificate == rotation.certificate(authority))
            }
        }
    }

    @Test(.enabled(if: isLongRun, "long")) func skippingAMemberThatIsDownIsDetected() throws {
        let isDetected: Bool = try (UInt64(0)..<30).contains { seed in
            let world: RotationWorld = try RotationWorld(seed: seed, members: 3)
            (world.faultsLeft, world.skipsDownMembers) = (30, true)
            do { try world.operate(finishes: false) } catch let violation as RotationWorld.Violation {
                return violation.text.contains("rejects")
            }
            return false
        }
        #expect(isDetected)
    }

    @Test func theOldKeysCannotSteerARotation() throws {
        let world: RotationWorld = try RotationWorld(seed: 0, members: 1)
        let (host, intruder): (RotationHost, KeyPair) = (world.hosts[0], try KeyPair())
        func send(_ stage: RotationStage, _ field: JSON.Field, signer: CertificateAuthority, key: KeyPair) throws {
            let proof: CertificateDetails = try signer.issue(
                CertificateProfile(.client, organization: "x"), for: key, seconds: 60)
            let request: JSON = .object([field, JSON.Field("stage", stage.json), JSON.Field("proof", .string(proof.pem))])
            try host.perform(request, caller: intruder.publicKeyHash())
        }
        let denial: EnrolmentError = EnrolmentError("only a host with the peer CA's key may replace the CAs")
        let offer: JSON.Field = JSON.Field("offer", try Rotation(members: [], origin: "").offer)
        let confirm: JSON.Field = JSON.Field("confirm", JSON(texts: ["intruder"]))
        let (oldClient, oldPeer): (CertificateAuthority, CertificateAuthority) = (
            world.oldAuthorities[0], world.oldAuthorities[1]
        )
        #expect(throws: denial) { try send(.trusting, offer, signer: oldClient, key: intruder) }

        try world.operate(finishes: false)
        #expect(throws: denial) { try send(.trusting, confirm, signer: oldPeer, key: intruder) }
        // A proof that the command has sent is of no use with another key.
        #expect(throws: denial) { try send(.trusting, confirm, signer: host.pki.authority(.peer), key: host.pki.memberKey()) }
        #expect(throws: EnrolmentError("another rotation of the CAs is under way")) {
            try send(.trusting, offer, signer: oldPeer, key: intruder)
        }
        #expect(try host.pki.rotation()?.proxies == [RotationWorld.proxy])

        try world.operate(finishes: true)
        #expect(throws: denial) { try send(.trusting, offer, signer: oldPeer, key: intruder) }
    }

    @Test func aMemberRecordsWhoBeganAndSkipsNoStage() throws {
        let world: RotationWorld = try RotationWorld(seed: 0, members: 1)
        let (host, key): (RotationHost, KeyPair) = (world.hosts[0], try KeyPair())
        let rotation: Rotation = try Rotation(members: [], origin: Rotation.fingerprint(host.keyHash))
        func request(_ stage: RotationStage, _ fields: [JSON.Field], _ signer: CertificateAuthority) throws -> JSON {
            let proof: CertificateDetails = try signer.issue(
                CertificateProfile(.client, organization: "x"), for: key, seconds: 60)
            return .object(fields + [JSON.Field("stage", stage.json), JSON.Field("proof", .string(proof.pem))])
        }
        try host.perform(
            request(.trusting, [JSON.Field("offer", rotation.offer)], world.oldAuthorities[1]), caller: key.publicKeyHash())
        #expect(try host.pki.rotation()?.origin == Rotation.fingerprint(key.publicKeyHash()))
        #expect(throws: EnrolmentError("the member has missed a step of the rotation")) {
            try host.perform(request(.finished, [], rotation.authority(.peer)), caller: key.publicKeyHash())
        }
    }
}
