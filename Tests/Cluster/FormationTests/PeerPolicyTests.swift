import ClusterIdentity
import Enrolment
import Formation
import Host
import Records
import Testing

struct PeerPolicyTests {
    private var record = ClusterRecord()
    private var policy = PeerPolicy()

    init() throws {
        (record.cluster, record.authority) = (1, "ca")
        record.members = ["a", "b", "c"].enumerated().map {
            MemberRecord(id: UInt64($0 + 1), name: $1, peerURLs: ["https://\($1):2380"], clientURLs: ["https://\($1):2379"])
        }
        policy.set(peers: try PeerList(parsing: "a,B, c:2379,https://d", defaultPort: 2379).urls)
        try policy.set(keys(1), in: record)
        policy.update(from: record)
    }

    private func keys(_ number: Int) -> PeerPolicy.Keys {
        PeerPolicy.Keys(member: "m\(number)", proxy: "p\(number)", sealed: record.authority, authority: record.authority)
    }

    private func enabled(_ number: Int) -> [JoinToken.Role] {
        [.member, .proxy].filter { policy.refusal(of: keys(number)[$0], $0, in: record) == nil }
    }

    @Test mutating func aRevocationDisablesWhatItsHolderMayHave() throws {
        record.revoked = ["worker"]
        try policy.set(keys(1), in: record)
        #expect(enabled(1) == [.member])
        record.revoked.insert(record.members.removeLast().name)
        policy.update(from: record)
        #expect(enabled(1).isEmpty)
        try policy.set(keys(2), in: record)
        #expect(enabled(2) == [.member, .proxy] && enabled(1).isEmpty)
        #expect((try? policy.set(keys(1), in: record)) == nil)
    }

    @Test(arguments: [false, true]) mutating func newCAsKeepASecretOnlyAfterARestore(isRotation: Bool) {
        (record.authority, record.retiredAuthorities) = ("new", isRotation ? ["ca"] : [])
        #expect(enabled(1).isEmpty)
        try? policy.set(keys(1), in: record)
        #expect(enabled(1).isEmpty == isRotation)
    }

    @Test mutating func aRecoveryForgetsNoRemovalAndInventsNone() {
        record.members.removeLast()
        record.setFormerMembers(of: [record])
        (record.cluster, record.members) = (2, [record.members[0]])
        policy.update(from: record)
        #expect(policy.peers.dropFirst().map { policy.wasRemoved($0, from: record) } == [false, true, false])
    }

    @Test mutating func aHostIsAdmittedOnlyAtItsListedAddress() {
        record.policy = policy
        func decide(_ client: String, _ peer: String) -> String {
            var request = TokenRequest()
            (request.clientURL, request.peerURL) = ("https://" + client, "https://" + peer)
            do { return try request.lostMember(among: record.members, record)?.name ?? "new" } catch { return "refused" }
        }
        #expect(decide("a:2379", "a:2380") == "a" && decide("d:2379", "d:2380") == "new")
        #expect([("e:2379", "e:2380"), ("a:2379", "e:2380"), ("a:2379", "a:9")].allSatisfy { decide($0, $1) == "refused" })
    }

    @Test func copiesConvergeInAnyOrder() {
        for seed in UInt64(0)..<200 {
            var (random, copies) = (SeededRandom(seed: seed), [policy, policy, policy])
            for _ in 0..<8 {
                let (index, number) = (Int.random(in: 0..<3, using: &random), Int.random(in: 0..<3, using: &random))
                switch Int.random(in: 0..<4, using: &random) {
                case 0: try? copies[index].set(keys(number), in: record)
                case 1: copies[index].set(peers: ["\(number)"])
                case 2: copies[index].disable(number == 0 ? .member : .proxy)
                default: copies[index] = copies[index].merging(copies[number])
                }
            }
            let merged = copies[0].merging(copies[1]).merging(copies[2])
            #expect(merged == copies[2].merging(copies[1]).merging(PeerPolicy(copies[0].json)), "seed \(seed)")
        }
    }
}
