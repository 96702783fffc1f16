import Glibc
import NIOCore
import Testing

@testable import Polling

@Suite struct ListeningPlaceTests {
    @Test(arguments: ["localhost", "LOCALHOST"]) func localhostIsIPv4WhateverTheHostsFileSays(_ name: String) throws {
        #expect(try ListeningPlace.places(of: name, port: 80).map(\.ipAddress) == ["127.0.0.1", "::1"])
        let descriptor = try ListeningPlace.open(host: name, port: 0, backlog: 5, reusesPort: false)
        defer { close(descriptor) }
        #expect(Sockets.localAddress(descriptor)?.ipAddress == "127.0.0.1")
    }

    @Test(arguments: ["0.0.0.0", "::", "", "::ffff:0.0.0.0"]) func aWildcardMeansAddressesOfBothKinds(_ host: String) throws {
        let listening = try ListeningPlace.open(host: host, port: 0, backlog: 5, reusesPort: false)
        defer { close(listening) }
        let port = try #require(Sockets.localAddress(listening)?.port)
        for address in ["127.0.0.1", "::1"] where isOwn(address) {
            let client = try Sockets.startConnecting(to: SocketAddress(ipAddress: address, port: port))
            defer { close(client) }
            var entry = pollfd(fd: listening, events: Int16(POLLIN), revents: 0)
            #expect(poll(&entry, 1, 10_000) == 1)
            let (accepted, from) = accept(listening)
            defer { close(accepted) }
            // Not ::ffff:127.0.0.1.
            #expect(from?.ipAddress == address)
        }
    }

    @Test func aPlaceThatTheMachineDoesNotHaveGivesWayToTheNext() throws {
        // Of a network that is for documents only (RFC 3849).
        let places = try ["2001:db8::1", "127.0.0.1"].map { try SocketAddress(ipAddress: $0, port: 0) }
        let descriptor = try ListeningPlace.open(places, named: "x", 5, false)
        defer { close(descriptor) }
        #expect(Sockets.localAddress(descriptor)?.ipAddress == "127.0.0.1")
    }

    @Test func errorsNameTheAddress() throws {
        let taken = try ListeningPlace.open(host: "127.0.0.1", port: 0, backlog: 5, reusesPort: false)
        defer { close(taken) }
        let port = try #require(Sockets.localAddress(taken)?.port)
        func failure(_ host: String, _ port: Int) -> String? {
            do throws(ListenError) {
                close(try ListeningPlace.open(host: host, port: port, backlog: 5, reusesPort: false))
                return nil
            } catch { return error.description }
        }
        #expect(failure("127.0.0.1", port) == "listen tcp 127.0.0.1:\(port): bind: address already in use")
        #expect(failure("localhost", port) == "listen tcp 127.0.0.1:\(port): bind: address already in use")
        #expect(failure("0.0.0.0", port) == "listen tcp 0.0.0.0:\(port): bind: address already in use")
        #expect(failure("2001:db8::1", port) == "listen tcp [2001:db8::1]:\(port): bind: cannot assign requested address")
        // The resolver rejects this name without a name server.
        #expect(failure("no..host", 1) == "listen tcp: lookup no..host: no such host")
        #expect(failure("127.0.0.1", 70_000) == "listen tcp 127.0.0.1:70000: invalid port")
        #expect(failure("127.0.0.1", -1) == "listen tcp 127.0.0.1:-1: invalid port")
    }

    @Test func connectionsAskWhetherTheirPeerIsStillThere() throws {
        let listening = try ListeningPlace.open(host: "127.0.0.1", port: 0, backlog: 5, reusesPort: false)
        defer { close(listening) }
        let client = try Sockets.startConnecting(to: try #require(Sockets.localAddress(listening)))
        defer { close(client) }
        var entry = pollfd(fd: listening, events: Int16(POLLIN), revents: 0)
        #expect(poll(&entry, 1, 10_000) == 1)
        let accepted = accept(listening).0
        defer { close(accepted) }
        for descriptor in [client, accepted] {
            #expect(option(descriptor, SOL_SOCKET, SO_KEEPALIVE) == 1)
            #expect(option(descriptor, Int32(IPPROTO_TCP), TCP_KEEPIDLE) == 30)
            #expect(option(descriptor, Int32(IPPROTO_TCP), TCP_KEEPINTVL) == 30)
        }
    }

    @Test func onlyMappedAddressesAreIPv4s() throws {
        func shown(_ text: String) throws -> String? { try SocketAddress(ipAddress: text, port: 7).unmapped.ipAddress }
        #expect(try shown("::ffff:10.0.0.1") == "10.0.0.1")
        #expect(try SocketAddress(ipAddress: "::ffff:10.0.0.1", port: 7).unmapped.port == 7)
        for text in ["10.0.0.1", "::1", "2001:db8::ffff:a00:1", "::fffe:a00:1", "64:ff9b::a00:1"] {
            #expect(try shown(text) == text)
        }
        #expect(try SocketAddress(unixDomainSocketPath: "/x").unmapped == SocketAddress(unixDomainSocketPath: "/x"))
    }

    private func isOwn(_ address: String) -> Bool {
        guard let place = try? SocketAddress(ipAddress: address, port: 0),
            let descriptor = try? Sockets.listen(at: place, backlog: 1, replacesFile: false)
        else { return false }
        close(descriptor)
        return true
    }

    private func accept(_ listening: Int32) -> (Int32, SocketAddress?) {
        var storage = sockaddr_storage()
        var length = socklen_t(MemoryLayout<sockaddr_storage>.size)
        let descriptor = withUnsafeMutablePointer(to: &storage) { pointer in
            pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { Glibc.accept(listening, $0, &length) }
        }
        return (descriptor, SocketAddress(storage))
    }

    private func option(_ descriptor: Int32, _ level: Int32, _ name: Int32) -> Int32 {
        var value: Int32 = -1
        var length = socklen_t(MemoryLayout<Int32>.size)
        getsockopt(descriptor, level, name, &value, &length)
        return value
    }
}
