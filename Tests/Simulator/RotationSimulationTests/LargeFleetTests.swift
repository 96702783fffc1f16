import Bytes
import Enrolment
import Testing

@Suite struct LargeFleetTests {
    private func fingerprints(_ count: Int) -> [String] {
        (0..<count).map { "\(1_000_000 + $0)" + String(repeating: "a", count: 25) }
    }

    @Test func fiftyThousandProxiesMayFollow() throws {
        let world = try RotationWorld(seed: 1, members: 1)
        world.proxies = fingerprints(50_000)
        try world.operate(finishes: false)
        let pki = world.hosts[0].pki
        let rotation = try #require(try pki.rotation())
        #expect(try pki.confirmedProxies(of: rotation) == Set(world.proxies))
        #expect(try fingerprints(50_001).suffix(2).map { try pki.confirms(proxy: $0, in: rotation) } == [true, false])
        #expect(try !pki.confirms(proxy: world.proxies[0], in: Rotation(members: [], origin: "")))
        #expect(try PrivateFile.read(pki.rotationFile).utf8.count < 10_000)
        try world.operate(finishes: true)
        #expect(try pki.confirmedProxies(of: rotation).isEmpty)
    }

    @Test(
        arguments: [(5_000, 3_999, nil), (5_001, 0, "allows at most 5000: upgrade it"), (1, 4_000, "than its release can list")]
            as [(Int, Int, String?)])
    func theLimitsOfAnEarlierReleaseAreCheckedFirst(proxies: Int, users: Int, refusal: String?) throws {
        let world = try RotationWorld(seed: 1, members: 1)
        let user = JSON(["kind": .string("proxy"), "ca": .string("old")])
        let report = try RotationReport(
            JSON([
                "key": .string(Base64.encode(world.hosts[0].keyHash)), "stage": RotationStage.unaware.json,
                "users": .array(Array(repeating: user, count: users)),
            ]))
        let members = [RotationMember<RotationHost?>(name: "old", address: nil, report: report)]
        let coordinator = RotationCoordinator(world.hosts[0].pki, world)
        do {
            try coordinator.requireCapacity(
                of: members, for: fingerprints(proxies), in: coordinator.planBeginning(members).rotation)
            #expect(refusal == nil)
        } catch let error as EnrolmentError { #expect(error.description.contains(try #require(refusal))) }
    }
}
