import Bytes
import EtcdAPI
import Host
import Testing

@testable import ClusterSimulation
@testable import V2API

/// What waits and appends cost the members.
@Suite struct V2EffortTests {
    private func quietWorld(seed: UInt64 = 1, proxies: Int = 1) -> SimulatedWorld {
        let world = SimulatedWorld(seed: seed, proxies: proxies)
        (world.hasFaults, world.timersRace) = (false, false)
        return world
    }

    @Test(arguments: [(UInt64(1), 1, 2), (2, 1, 2), (3, 70_000, 8)])
    func concurrentAppendsSucceedInOrder(seed: UInt64, valueBytes: Int, entriesEach: Int) {
        let world = quietWorld(seed: seed, proxies: 12)
        world.rules.roles["reader"] = ([], ["/v2/*"])
        world.ask("POST", "/queue")
        world.ask("PUT", "/queue/00000000000000000020", "value=own")
        let count = valueBytes > 1 ? 24 : 120
        let appends = (0..<count).map { _ in world.send("POST", "/queue", "value=" + String(repeating: "v", count: valueBytes)) }
        let denied = (0..<5).map { _ in world.send("POST", "/queue", "", as: "reader") }
        world.run()
        let nodes = appends.compactMap { $0.lines.first?["node"] }.sorted {
            $0["createdIndex"]?.int64 ?? 0 < $1["createdIndex"]?.int64 ?? 0
        }
        let listed = world.ask("GET", "/queue")["node"]?["nodes"]?.array ?? []
        #expect(nodes.count == count && listed.count == count + 2)
        #expect(listed.filter { $0["value"]?.string?.first == "v" }.map { $0["key"] } == nodes.map { $0["key"] })
        #expect(world.proposals <= entriesEach * count)
        #expect(denied.allSatisfy { $0.status == 401 })
    }

    @Test func aLongQueueOfWritesDoesNotTimeOutWhileItMoves() {
        let world = quietWorld()
        let appends = (0..<30).map { _ in world.send("POST", "/queue", "") }
        while appends.contains(where: \.isClientWaiting) {
            world.now = world.now + .milliseconds(200)
            world.run(steps: 1)
        }
        #expect(appends.allSatisfy { $0.status == 201 })
    }

    @Test(arguments: [(1, "set"), (8_000, nil)])
    func aWaitBehindRefreshesGetsItsEventOrError401(valueBytes: Int, action: String?) throws {
        let world = quietWorld()
        world.ask("PUT", "/s/a", "ttl=60&value=" + String(repeating: "v", count: valueBytes))
        world.ask("PUT", "/s/a", "ttl=60&refresh=true")
        let refresh = world.store.changes.suffix(2).map { RequestOp.put($0.value.key, $0.value.value, lease: $0.value.lease) }
        for _ in 0..<1_100 { world.apply(.txn(TxnRequest(success: refresh))) }
        world.ask("PUT", "/s/b")
        world.calls = 0
        let response = world.ask("GET", "/s", "wait=true&recursive=true&waitIndex=3")
        #expect(response["action"]?.string == action && response["errorCode"]?.int64 == (action == nil ? 401 : nil))
        #expect(world.calls <= 4)
    }
}
