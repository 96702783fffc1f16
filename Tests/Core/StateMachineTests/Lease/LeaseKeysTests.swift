import Bytes
import EtcdAPI
import Host
import Testing

@testable import StateMachine

private func key(_ number: Int) -> [UInt8] { [UInt8(1 + number / 200), UInt8(number % 200)] }

@Suite struct LeaseKeysTests {
    @Test(arguments: 1...3 as ClosedRange<UInt64>) func theyBehaveAsASortedSet(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        var keys = LeaseKeys()
        var model: Set<ByteText> = []
        // The set first grows over many chunks, and then shrinks.
        for step in 0..<12_000 {
            let chosen = ByteText(key(Int.random(in: 0..<2000, using: &random)))
            if Int.random(in: 0..<10, using: &random) < (step < 4000 ? 8 : 0) {
                keys.insert(chosen)
                model.insert(chosen)
            } else {
                keys.remove(chosen)
                model.remove(chosen)
            }
            guard step % 200 == 0 else { continue }
            #expect(Array(keys.all) == model.sorted() && keys.count == model.count)
            #expect(keys.first(from: chosen) == model.filter { $0 >= chosen }.min())
        }
    }

    private func table(_ permissions: [Permission], roles: [ByteText] = ["r"]) -> AuthenticationTable {
        AuthenticationTable(
            isEnabled: true, revision: 2, users: [UserRecord(name: Array("u".utf8), roles: roles)],
            roles: [RoleRecord(name: Array("r".utf8), keyPermission: permissions)])
    }

    /// Members of etcd check every key, and must reach the same verdict on the same entry.
    @Test(arguments: 1...3 as ClosedRange<UInt64>) func theCheckAgreesWithOneOfEveryKey(seed: UInt64) {
        var random = SeededRandom(seed: seed)
        var verdicts: Set<Bool> = []
        for _ in 0..<500 {
            let permissions = (0..<Int.random(in: 0...8, using: &random)).map { _ in
                let first = Int.random(in: 0..<12, using: &random)
                let ends = [[], [0], key(first + 1), key(first + 4), key(first) + [0]]
                let kinds: [Permission.Kind] = [.read, .write, .readwrite]
                return Permission(
                    permType: kinds.randomElement(using: &random)!, key: key(first), rangeEnd: ends.randomElement(using: &random)!
                )
            }
            var leases = makeTable()
            leases.add(1, ttl: 60)
            for _ in 0..<Int.random(in: 0...5, using: &random) {
                leases.move(key(Int.random(in: 0..<14, using: &random)) + (Bool.random(using: &random) ? [] : [0]), to: 1)
            }
            let users = table(permissions, roles: Int.random(in: 0..<10, using: &random) == 0 ? ["root"] : ["r"])
            for (user, revision) in [("u", 2), ("u", 1), ("u", 0), ("nobody", 2)] as [(ByteText, UInt64)] {
                let access = UserAccess(users, user: user, revision: revision) { [leases] in leases.firstKey(of: $0, from: $1) }
                for kind in [AuthenticationTable.Access.read, .write] {
                    let expected = leases.keys(of: 1).compactMap { access.refusal(kind, $0) }.first
                    #expect(access.refusalOfEachKey(of: 1, kind) == expected)
                    verdicts.insert(expected == nil)
                }
            }
        }
        #expect(verdicts.count == 2)
    }

    @Test func theCheckVisitsOneKeyForEachPermittedRange() {
        var leases = makeTable()
        leases.add(1, ttl: 60)
        for number in Array(0..<1000) + Array(2000..<3000) { leases.move(key(number), to: 1) }
        let users = table([0, 2000].map { Permission(permType: .write, key: key($0), rangeEnd: key($0 + 1000)) })
        var lookups = 0
        let access = UserAccess(users, user: "u", revision: 2) { [leases] in
            lookups += 1
            return leases.firstKey(of: $0, from: $1)
        }
        #expect(access.refusalOfKeys(of: 1) == nil && lookups == 3)
    }
}
