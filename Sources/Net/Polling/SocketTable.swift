import Glibc
import NIOCore

/// The kernel's table of the sockets in this network namespace. The formats are in sock_diag(7). No query needs a privilege.
public enum SocketTable {
    /// Established, and the two states after `shutdown`.
    private static let connectedStates: [UInt8] = [1, 4, 5]
    private static let loopbackInterface: UInt32 = 1
    private static let noCookie: UInt64 = .max

    /// Throws if the kernel cannot report the owners of TCP sockets, as in some sandboxes.
    public static func checkSupport() throws(SocketError) { _ = try query(tcpRequest(AF_INET, states: 0), listsAll: true) }

    /// The owner of the TCP socket at `client` that is connected to `server`.
    static func caller(at client: SocketAddress, of server: SocketAddress) -> SocketCaller {
        let request: ByteBuffer = tcpRequest(client.protocol.rawValue, states: .max, from: client, to: server)
        // If there is no such socket, the kernel may respond with a listener that has the client's port.
        var found: ByteBuffer? = try? query(request, listsAll: false).first { $0.getInteger(at: 1) != UInt8(TCP_LISTEN) }
        // Only a list, which is slow, has the sockets that are bound to another interface.
        if found == nil, !client.isLoopback, client.isOwn {
            found = try? query(request, listsAll: true).first {
                $0.address(at: 8, portAt: 4)?.bytes == client.bytes && $0.address(at: 24, portAt: 6)?.bytes == server.bytes
            }
        }
        guard let row = found else { return client.isLoopback ? .unknown : .remote }
        // A socket that its process has closed has no inode, and is reported as root's.
        guard connectedStates.contains(row.getInteger(at: 1) ?? 0), row.word(at: 68) != 0 else { return .unknown }
        return row.word(at: 64).map(SocketCaller.account) ?? .unknown
    }

    /// Those that are connected to a listener, which may have a wildcard address.
    public static func callers(of listener: SocketAddress) throws(SocketError) -> Set<SocketCaller> {
        if let path = listener.pathname { return try callers(ofPath: path) }
        let isWildcard: Bool = listener.ipAddress.map(ListeningPlace.isWildcard) == true
        var callers: Set<SocketCaller> = []
        for family in [AF_INET, AF_INET6] {
            for row in try query(tcpRequest(family, states: 1 << TCP_ESTABLISHED), listsAll: true) {
                guard let server = row.address(at: 8, portAt: 4), let client = row.address(at: 24, portAt: 6),
                    server == listener || isWildcard && server.port == listener.port
                else { continue }
                callers.insert(caller(at: client, of: server))
            }
        }
        return callers
    }

    private static func callers(ofPath path: String) throws(SocketError) -> Set<SocketCaller> {
        var request = ByteBuffer()
        // The family, the states, no inode, and the wanted attributes: name, peer and owner.
        for word in [UInt32(AF_UNIX), 1 << TCP_ESTABLISHED, 0, 0x45] { request.writeInteger(word, endianness: .host) }
        request.writeInteger(noCookie)
        let rows: [ByteBuffer] = try query(request, listsAll: true)
        let accepted: [ByteBuffer] = rows.filter {
            $0.attribute(0)?.readableBytesView.prefix { $0 != 0 }.elementsEqual(path.utf8) == true
        }
        let clients: Set<UInt32?> = Set(accepted.map { $0.attribute(2)?.word(at: 0) })
        return Set(
            rows.filter { clients.contains($0.word(at: 4)) }.map {
                $0.attribute(7)?.word(at: 0).map(SocketCaller.account) ?? .unknown
            })
    }

    private static func tcpRequest(
        _ family: Int32, states: UInt32, from source: SocketAddress? = nil, to target: SocketAddress? = nil
    )
        -> ByteBuffer
    {
        var request = ByteBuffer()
        request.writeBytes([UInt8(family), UInt8(IPPROTO_TCP), 0, 0])
        request.writeInteger(states, endianness: .host)
        for address in [source, target] { request.writeInteger(UInt16(clamping: address?.port ?? 0)) }
        for address in [source, target] { request.writeBytes(((address?.bytes ?? []) + repeatElement(0, count: 16)).prefix(16)) }
        // This also finds a socket that is bound to no interface.
        request.writeInteger(loopbackInterface, endianness: .host)
        request.writeInteger(noCookie)
        return request
    }

    /// Returns the bodies of the responses. The kernel produces them during the calls, so none of these waits.
    private static func query(_ body: ByteBuffer, listsAll: Bool) throws(SocketError) -> [ByteBuffer] {
        let sockDiag: Int32 = 4
        let descriptor: Int32 = socket(
            AF_NETLINK, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue | SOCK_NONBLOCK.rawValue), sockDiag)
        guard descriptor >= 0 else { throw SocketError("sock_diag", errno) }
        defer { close(descriptor) }
        var request = ByteBuffer()
        // The length, SOCK_DIAG_BY_FAMILY, the flags, and no sequence number or sender.
        request.writeMultipleIntegers(
            UInt32(16 + body.readableBytes), UInt16(20), UInt16(listsAll ? 0x301 : 1), UInt64(0), endianness: .host)
        request.writeImmutableBuffer(body)
        guard send(descriptor, Array(buffer: request), request.readableBytes, 0) > 0 else {
            throw SocketError("sock_diag", errno)
        }
        var rows: [ByteBuffer] = []
        var bytes: [UInt8] = Array(repeating: 0, count: listsAll ? 32 << 10 : 1 << 10)
        repeat {
            let count: Int = recv(descriptor, &bytes, bytes.count, 0)
            guard count > 0 else { throw SocketError("sock_diag", errno) }
            var messages = ByteBuffer(bytes: bytes[..<count])
            while let length = messages.word(at: messages.readerIndex), length >= 16,
                let message = messages.readSlice(length: Int(length)),
                let row = message.getSlice(at: 16, length: Int(length) - 16)
            {
                guard message.getInteger(at: 4, endianness: .host) == UInt16(20) else {
                    // The end of a list and an error both carry a negative error number, or zero.
                    let code: Int32 = row.getInteger(at: 0, endianness: .host) ?? 0
                    if code < 0 { throw SocketError("sock_diag", 0 &- code) }
                    return rows
                }
                rows.append(row)
            }
        } while listsAll
        return rows
    }
}

extension ByteBuffer {
    fileprivate func word(at offset: Int) -> UInt32? { getInteger(at: offset, endianness: .host) }

    /// Of the row of a TCP socket.
    fileprivate func address(at offset: Int, portAt portOffset: Int) -> SocketAddress? {
        guard let bytes = getSlice(at: offset, length: getInteger(at: 0) == UInt8(AF_INET) ? 4 : 16),
            let port = getInteger(at: portOffset, as: UInt16.self)
        else { return nil }
        return try? SocketAddress(packedIPAddress: bytes, port: Int(port)).unmapped
    }

    /// Of the row of a Unix socket.
    fileprivate func attribute(_ type: UInt16) -> ByteBuffer? {
        var offset: Int = 16
        while let length = getInteger(at: offset, endianness: .host, as: UInt16.self).map(Int.init), length >= 4 {
            if getInteger(at: offset + 2, endianness: .host) == type { return getSlice(at: offset + 4, length: length - 4) }
            offset += (length + 3) & ~3
        }
        return nil
    }
}

extension SocketAddress {
    /// Of the IP address. The C structures offer no safe way to read them.
    fileprivate var bytes: [UInt8] {
        switch self {
        case .v4(let own): Swift.withUnsafeBytes(of: own.address.sin_addr) { Array($0) }
        case .v6(let own): Swift.withUnsafeBytes(of: own.address.sin6_addr) { Array($0) }
        case .unixDomainSocket: []
        }
    }

    /// Whether this host has the IP address.
    fileprivate var isOwn: Bool {
        var address: SocketAddress = self
        address.port = 0
        let descriptor: Int32 = socket(self.protocol.rawValue, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        defer { if descriptor >= 0 { close(descriptor) } }
        return address.withSockAddr { bind(descriptor, $0, socklen_t($1)) == 0 || errno != EADDRNOTAVAIL }
    }

    fileprivate var isLoopback: Bool { self.protocol == .inet ? bytes.first == 127 : ipAddress == "::1" }
}
