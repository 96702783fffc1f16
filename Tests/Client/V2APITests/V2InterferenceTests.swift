import Bytes
import CommandLine
import EtcdAPI
import Host
import Simulation
import Testing

@testable import ClusterAccess
@testable import ClusterSimulation
@testable import V2API

/// Random v2 requests, with changes of roles and limits, compactions, reverts and restores in between.
@Suite struct V2InterferenceTests {
    @Test(arguments: 1...scaled(UInt64(4), long: 200))
    func watchersLocksAndRevertedKeysSurvive(seed: UInt64) throws {
        let world = SimulatedWorld(seed: seed)
        world.hasFaults = false
        world.rules.roles = [
            "directory": (["/v2/a/*"], []), "file": ([], ["/v2/b"]), "both": (["/v2/a", "/v2/a/*"], []),
            "holder": (["/v2/l/s/*"], []),
        ]
        world.ask("PUT", "/l/s/leader", "value=1&ttl=60&prevExist=false", as: "holder")
        let mirrors = [
            Mirror(world, "/", isRecursive: true), Mirror(world, "/a/a", isRecursive: true), Mirror(world, "/a/a/a"),
            Mirror(world, "/a", isRecursive: true, user: "directory"), Mirror(world, "/b", user: "file"),
            Mirror(world, "/a/-", user: "both"),
        ]
        var backups = [world.store]
        for round in 0..<30 {
            world.hasFaults = true
            for mirror in mirrors { mirror.isPaused = world.oneIn(3) }
            let requests = (0..<8).map { number in
                let (method, key, query) = world.randomRequest(value: round * 10 + number)
                if world.oneIn(6) { world.send("PUT", key, "refresh=true&prevExist=true&ttl=60") }
                let exchange = world.send(
                    method, key, query + (world.oneIn(3) ? "&ttl=60" : ""), as: world.pick([nil, nil, "both"]))
                if world.oneIn(8) { world.expireLease() }
                world.run(steps: .random(in: 0...60, using: &world.random))
                if world.oneIn(25) { world.apply(.compaction(CompactionRequest(revision: world.store.revision - 1))) }
                return exchange
            }
            world.hasFaults = false
            world.run()
            #expect(requests.allSatisfy { $0.problems == [] && $0.status != nil })
            backups.append(world.store)
            switch world.pick([0, 1, 1, 1, 2]) {
            case 0: world.restore(world.pick(backups))
            case 1: try revert(world, to: world.pick(backups))
            default: renewLock(world)
            }
            world.rules.fullPrefix = world.oneIn(5) ? "/v2/a/" : nil
            // The listing deletes expired directories.
            world.ask("GET", "/", "recursive=true")
            for mirror in mirrors { mirror.isPaused = false }
            world.run()
            for mirror in mirrors {
                try #require(mirror.files == mirror.stored(), "round \(round): \(mirror.key) as \(mirror.user ?? "root")")
            }
        }
    }

    private func renewLock(_ world: SimulatedWorld) {
        world.rules.fullPrefix = nil
        world.rules.roles["holder"] = (
            [world.pick(["/v2/l/s/leader", "/v2/l/s/leader*", "/v2/l/s/*", "/v2/l*"])],
            ["/v2/*", "/v2/l/*", "/v2/l/s", "/v2/l/s/*"].filter { _ in world.oneIn(3) }
        )
        if world.oneIn(2) { world.now = world.now + .seconds(100) }
        func perform(_ method: String, _ query: String) -> String? {
            world.ask(method, "/l/s/leader", query, as: "holder")["action"]?.string
        }
        #expect(perform("PUT", "value=1&ttl=60") == "set")
        world.rules.fullPrefix = "/v2/l/"
        #expect(perform("PUT", "value=1&ttl=600&prevValue=1") == "compareAndSwap")
        #expect(perform("PUT", "refresh=true&ttl=60&prevExist=true") == "update")
        #expect(world.ask("GET", "/l/s/leader", "quorum=true", as: "holder")["node"]?["ttl"]?.int64 == 60)
        #expect(perform("DELETE", "prevValue=1") == "compareAndDelete")
    }

    /// Proxies read between its transactions, and so delete whatever looks expired.
    private func revert(_ world: SimulatedWorld, to earlier: StoreModel) throws {
        let prefix = world.pick(["/v2/", "/v2/a"])
        var reversion = KeyReversion(
            StoredKeys(world.store, prefix), { world.store.value($0, at: .max)?.value }, to: StoredKeys(earlier, prefix),
            { earlier.value($0, at: .max)?.value }, onlyAdds: world.oneIn(4), withLeased: world.oneIn(3))
        guard try reversion.collisionWithinSelection() == nil else { return }
        var changes: ArraySlice<KeyChange> = []
        while let decisions = try reversion.next() { for case .change(let change) in decisions { changes.append(change) } }
        var written: [KeyChange] = []
        while !changes.isEmpty {
            let count = world.pick([1, 2, 60])
            let batch = changes.prefix(count).filter { world.store.value($0.key, at: .max) == $0.now }
            changes = changes.dropFirst(count)
            world.apply(
                .txn(
                    TxnRequest(success: batch.map { change in change.value.map { .put(change.key, $0) } ?? .delete(change.key) }))
            )
            written += batch
            world.ask("GET", "/", "recursive=true")
        }
        for change in written where !V2Records.isExpiringMark(change.key, change.value) {
            #expect(world.store.value(change.key, at: .max)?.value == change.value, "\(ByteText(change.key))")
        }
    }
}

private struct StoredKeys: KeySource {
    private var rest: ArraySlice<KeyValue>

    init(_ store: StoreModel, _ prefix: String) {
        let range = prefixRange(Array(prefix.utf8))
        rest = store.values(range.key, range.end, at: store.revision)[...]
    }

    mutating func next() throws(CommandFailure) -> KeyValue? { rest.popFirst() }
}

/// Follows files as v2 clients do: it waits from the index after its last event, and reads again after error 401.
private final class Mirror {
    private let world: SimulatedWorld
    private let isRecursive: Bool
    let key: String
    let user: String?
    private(set) var files: [String: String] = [:]
    private var index: Int64?
    private var isBusy = false
    var isPaused = true { didSet { proceed() } }

    init(_ world: SimulatedWorld, _ key: String, isRecursive: Bool = false, user: String? = nil) {
        (self.world, self.key, self.isRecursive, self.user) = (world, key, isRecursive, user)
    }

    func stored() -> [String: String] { files(in: world.ask("GET", key, "recursive=true", as: user)["node"]) }

    private func files(in node: JSON?) -> [String: String] {
        if let key = node?["key"]?.string, let value = node?["value"]?.string { return [key: value] }
        return isRecursive ? (node?["nodes"]?.array ?? []).reduce([:]) { $0.merging(files(in: $1)) { $1 } } : [:]
    }

    private func proceed() {
        guard !isPaused, !exchange(&isBusy, with: true) else { return }
        let request = world.send(
            "GET", key, "recursive=\(isRecursive)" + (index.map { "&wait=true&waitIndex=\($0 + 1)" } ?? ""), as: user)
        request.onEnd = { [self] in
            let code = request.lines.first?["errorCode"]?.int64
            guard request.problems.isEmpty, code != 110 else {
                Issue.record("\(key): \(request.problems) \(request.lines)")
                return
            }
            if let body = request.lines.first, code != 300 { take(body, storeIndex: request.index) }
            isBusy = false
            proceed()
        }
    }

    private func take(_ body: JSON, storeIndex: Int64) {
        guard index != nil else { return (files, index) = (files(in: body["node"]), storeIndex) }
        index = body["node"]?["modifiedIndex"]?.int64
        guard let changed = body["node"]?["key"]?.string else { return }
        files[changed] = body["node"]?["value"]?.string
        if ["delete", "expire"].contains(body["action"]?.string) { files = files.filter { !$0.key.hasPrefix(changed + "/") } }
    }
}
