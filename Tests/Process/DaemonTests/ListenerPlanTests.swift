import Daemon
import HTTP
import Testing

@testable import Configuration

@Suite struct ListenerPlanTests {
    /// The sockets are on port 2379, and their descriptors are their positions.
    private func plan(_ urls: String, _ hosts: [String], confinesPlaintext: Bool = false) throws -> [ListenAddress] {
        let listeners = try urls.split(separator: ",").map { ListenerPlan.Listener("client", try EndpointURL.parse(String($0))) }
        let sockets = hosts.enumerated().map {
            InheritedSocket(descriptor: Int32($0), name: "client", address: .tcp(host: $1, port: 2379))
        }
        return try ListenerPlan(listeners, InheritedSockets(sockets), confinesPlaintext: confinesPlaintext).listeners.map(
            \.address)
    }

    @Test(arguments: [
        ("http://127.0.0.1:2379,https://10.0.0.1:2379", ["10.0.0.1", "127.0.0.1"]),
        ("http://localhost:2379,https://[::1]:2379", ["::1", "127.0.0.1"]),
        ("http://0.0.0.0:2379,https://[fd00:0::1]:2379", ["fd00::1", "10.0.0.1"]),
        ("http://127.0.0.1:2379,https://0.0.0.0:2379", ["::", "127.0.0.1"]),
    ])
    func theAddressDecidesAndNotTheOrder(urls: String, hosts: [String]) throws {
        #expect(try plan(urls, hosts) == [.descriptor(1), .descriptor(0)])
    }

    @Test(arguments: [
        ("http://127.0.0.1:2379,https://10.0.0.1:2379", ["::"], "is ambiguous"),
        ("http://127.0.0.1:2379", ["10.0.0.1"], "matches no configured listener"),
        ("http://127.0.0.1:2379,https://10.0.0.1:2378", ["0.0.0.0"], "without TLS on all addresses"),
        ("http://0.0.0.0:2379", ["10.0.0.1", "10.0.0.2"], "is the second one"),
    ])
    func aDoubtfulSocketIsRefused(urls: String, hosts: [String], reason: String) {
        let error = #expect(throws: InheritedSocketProblem.self) { try plan(urls, hosts) }
        #expect(error?.description.contains(reason) == true)
    }

    @Test func aBarePortServesItsOnlyListener() throws {
        #expect(try plan("http://127.0.0.1:2379", ["::"]) == [.descriptor(0)])
        #expect(throws: InheritedSocketProblem.self) { try plan("http://127.0.0.1:2379", ["::"], confinesPlaintext: true) }
    }
}
