import Bytes
import Host
import Simulation
import Testing

@testable import ClusterSimulation
@testable import V2API

/// Clients of three proxies write at once. The events of a wait for everything have to be a valid history of a v2 store, which
/// explains every response.
@Suite struct V2SimulationTests {
    private struct Write {
        let query: String
        let value: String
        let exchange: SimulatedExchange
    }

    @Test(arguments: 1...scaled(UInt64(6), long: 100))
    func concurrentWritesWithFaults(seed: UInt64) throws {
        let world = SimulatedWorld(seed: seed)
        world.hasFaults = false
        let everything = world.send("GET", "/", "wait=true&recursive=true&stream=true")
        let deep = world.send("GET", "/a/a/a", "wait=true&stream=true")
        world.run()
        world.hasFaults = true

        var writes: [Write] = []
        for number in 0..<250 {
            let (method, key, query) = world.randomRequest(value: number)
            let exchange = world.send(method, key, query + (world.oneIn(3) ? "&ttl=60" : ""))
            if method != "GET" { writes.append(Write(query: "\(method) \(query)", value: "\(number)", exchange: exchange)) }
            if world.oneIn(12) { world.expireLease() }
            world.run(steps: .random(in: 0...30, using: &world.random))
        }
        world.hasFaults = false
        world.run()
        let listing = world.send("GET", "/", "recursive=true")
        world.run()

        #expect((writes.map(\.exchange) + [everything, deep]).flatMap(\.problems) == [])
        #expect(!everything.wasAborted && !deep.wasAborted)
        var history = History()
        for event in everything.lines { history.apply(event) }
        #expect(history.nodes == History.nodes(in: try #require(listing.lines.first?["node"])))
        #expect(deep.lines.map(History.summary) == history.deepEvents)
        #expect(everything.lines.count > 30)
        for write in writes { try check(write, everything.lines) }
    }

    private func check(_ write: Write, _ events: [JSON]) throws {
        let response = try #require(write.exchange.lines.first)
        let applied = events.count { $0["node"]?["value"]?.string == write.value }
        guard let index = response["node"]?["modifiedIndex"] else {
            // Only error 300 leaves the outcome open.
            #expect(applied <= (response["errorCode"] == .integer(300) ? 1 : 0), "\(write.query)")
            return
        }
        #expect(events.filter { $0["node"]?["modifiedIndex"] == index } == [response] && applied <= 1, "\(write.query)")
        if write.query == "DELETE dir=true", let key = response["node"]?["key"]?.string {
            var before = History()
            for event in events.prefix(while: { $0 != response }) { before.apply(event) }
            #expect(!before.nodes.keys.contains { $0.hasPrefix(key + "/") })
        }
        if let (_, wanted) = write.query.firstMatch(of: /prevIndex=(\d+)/)?.output {
            #expect(response["prevNode"]?["modifiedIndex"]?.int64 == Int64(wanted))
        }
    }
}

extension SimulatedWorld {
    func pick<Element>(_ choices: [Element]) -> Element { choices[.random(in: choices.indices, using: &random)] }

    func randomRequest(value number: Int) -> (method: String, key: String, query: String) {
        let recent = max(2, store.revision - .random(in: 0...2, using: &random))
        let choices = [
            ("PUT", "value=\(number)"), ("PUT", "value=\(number)&prevExist=false"), ("PUT", "value=\(number)&prevExist=true"),
            ("PUT", "value=\(number)&prevIndex=\(recent)"), ("PUT", "dir=true"), ("PUT", "prevExist=true"),
            ("POST", "value=\(number)"), ("DELETE", "dir=true"), ("DELETE", "recursive=true"),
            ("DELETE", "prevIndex=\(recent)"),
            ("GET", "recursive=true"),
        ]
        let (method, query) = pick(choices)
        return (method, pick(["/a", "/b", "/a/a", "/a/-", "/b/a", "/a/a/a", "/a/a/b"]), query)
    }
}

/// A v2 store that follows events, and checks that each could have happened.
private struct History {
    /// A file's value, or "dir".
    private(set) var nodes: [String: String] = [:]
    /// Those that concern /a/a/a.
    private(set) var deepEvents: [String] = []
    private var lastIndex: Int64 = 0
    private var lastInOrder: [String: String] = [:]

    static func summary(_ event: JSON) -> String { [event["action"], event["node"]].map { $0?.text() ?? "" }.joined() }

    static func nodes(in directory: JSON) -> [String: String] {
        (directory["nodes"]?.array ?? []).reduce(into: [:]) { all, node in
            all[node["key"]?.string ?? ""] = node["value"]?.string ?? "dir"
            all.merge(nodes(in: node)) { $1 }
        }
    }

    mutating func apply(_ event: JSON) {
        let (action, key) = (event["action"]?.string, event["node"]?["key"]?.string ?? "")
        let names = key.split(separator: "/")
        let parents = (1..<names.count).map { "/" + names.prefix($0).joined(separator: "/") }
        let index = event["node"]?["modifiedIndex"]?.int64 ?? 0
        #expect(index > lastIndex, "\(event.text())")
        lastIndex = index
        #expect(event["prevNode"].map { $0["value"]?.string ?? "dir" } == nodes[key], "\(event.text())")
        #expect(parents.allSatisfy { nodes[$0] ?? "dir" == "dir" }, "\(event.text())")
        #expect(action == "set" ? nodes[key] != "dir" : (action == "create") == (nodes[key] == nil), "\(event.text())")
        let removes = ["delete", "compareAndDelete", "expire"].contains(action)
        if key == "/a/a/a" || removes && "/a/a/a".hasPrefix(key + "/") && nodes["/a/a/a"] != nil {
            deepEvents.append(Self.summary(event))
        }
        guard !removes else { return nodes = nodes.filter { $0.key != key && !$0.key.hasPrefix(key + "/") } }
        if action == "create", names.last?.count == 20, let parent = parents.last {
            #expect(lastInOrder.updateValue(key, forKey: parent) ?? "" < key)
        }
        for parent in parents { nodes[parent] = "dir" }
        nodes[key] = event["node"]?["value"]?.string ?? "dir"
    }
}
