import Glibc
import LinuxHost
import NIOCore

/// Who has made a connection, according to the kernel.
public enum SocketCaller: Hashable, Sendable {
    case account(UInt32)
    /// Another host, or another network namespace.
    case remote
    /// A process of this host that cannot be identified, usually because it has closed its socket.
    case unknown

    /// - Parameter client: nil for a Unix socket.
    init(of descriptor: Int32, from client: SocketAddress?) {
        guard let client else {
            self = LocalSocket.peerUser(descriptor).map(Self.account) ?? .unknown
            return
        }
        let found: SocketCaller? = Sockets.localAddress(descriptor).map { SocketTable.caller(at: client.unmapped, of: $0) }
        // If the client has reset the connection, another account's socket may have taken over its port.
        var address = sockaddr()
        var length: socklen_t = socklen_t(MemoryLayout<sockaddr>.size)
        self = getpeername(descriptor, &address, &length) == 0 ? found ?? .unknown : .unknown
    }
}
