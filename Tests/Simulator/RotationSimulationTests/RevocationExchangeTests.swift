import Enrolment
import Host
import Testing

@Suite struct RevocationExchangeTests {
    /// Members revoke names at any time, and their responses to each other are lost, late and reordered.
    @Test func noRevocationIsLostAndAllMembersAgree() throws {
        for seed in UInt64(0)..<100 {
            var random: SeededRandom = SeededRandom(seed: seed)
            var members: [Revocations] = Array(repeating: Revocations(), count: Int.random(in: 2...7, using: &random))
            var responses: [(receiver: Int, names: Set<String>)] = []
            var revoked: Set<String> = []
            for number in 0..<100 {
                let index: Int = Int.random(in: members.indices, using: &random)
                if Int.random(in: 0..<5, using: &random) == 0 {
                    try members[index].add(["name\(number)"])
                    revoked.insert("name\(number)")
                }
                responses.append((Int.random(in: members.indices, using: &random), members[index].names))
                guard Bool.random(using: &random) else { continue }
                let (receiver, names) = responses.remove(at: Int.random(in: responses.indices, using: &random))
                let before: Set<String> = members[receiver].names
                try members[receiver].add(names)
                #expect(members[receiver].names.isSuperset(of: before), "seed \(seed)")
            }
            for receiver in members.indices {
                for sender in members { try members[receiver].add(sender.names) }
            }
            #expect(members.allSatisfy { $0.names == revoked }, "seed \(seed)")
        }
    }
}
