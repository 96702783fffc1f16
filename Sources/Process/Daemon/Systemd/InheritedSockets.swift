import CSystemd
import Glibc
import NIOCore
import Polling

/// A listening socket that systemd opened and handed over (`LISTEN_FDS`).
public struct InheritedSocket: Equatable, Sendable {
    /// Where it listens.
    public enum Address: Equatable, Sendable {
        /// The host is an IP address.
        case tcp(host: String, port: UInt16)
        case path(String)
    }

    public var descriptor: Int32
    /// From `FileDescriptorName=` of the socket unit.
    public var name: String
    public var address: Address

    public init(descriptor: Int32, name: String, address: Address) {
        self.descriptor = descriptor
        self.name = name
        self.address = address
    }
}

/// Why sockets that were handed over cannot be used.
public struct InheritedSocketProblem: Error, Equatable, Sendable, CustomStringConvertible {
    public let description: String
}

/// The sockets that were handed over. ``ListenerPlan`` assigns each to a listener of the configuration, whose settings it gets.
public struct InheritedSockets: Sendable {
    let sockets: [InheritedSocket]

    public init(_ sockets: [InheritedSocket]) { self.sockets = sockets }

    /// Those of this process. To be called once, before other threads are started, because it changes the environment.
    /// - Parameter names: the kinds of listeners this process has.
    public static func take(names: [String]) throws(InheritedSocketProblem) -> InheritedSockets {
        var list: UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>?
        let count = sd_listen_fds_with_names(1, &list)
        guard count >= 0 else {
            throw InheritedSocketProblem(description: "LISTEN_FDS: \(String(cString: strerror(-count)))")
        }
        defer {
            for index in 0..<Int(count) { free(list?[index]) }
            free(list)
        }
        var sockets: [InheritedSocket] = []
        for index in 0..<Int(count) {
            let name = list?[index].map { String(cString: $0) } ?? ""
            guard names.contains(name) else {
                let known = names.map { "\"\($0)\"" }.joined(separator: ", ")
                throw InheritedSocketProblem(
                    description:
                        "a socket was inherited with the name \"\(name)\"; FileDescriptorName= must be one of \(known)")
            }
            let descriptor = SD_LISTEN_FDS_START + Int32(index)
            guard sd_is_socket(descriptor, AF_UNSPEC, Int32(SOCK_STREAM.rawValue), 1) > 0, let address = address(of: descriptor)
            else {
                throw InheritedSocketProblem(
                    description: "the inherited socket \"\(name)\" is not a listening stream socket")
            }
            sockets.append(InheritedSocket(descriptor: descriptor, name: name, address: address))
        }
        return InheritedSockets(sockets)
    }

    private static func tcp(_ address: SocketAddress) -> InheritedSocket.Address? {
        address.unmapped.ipAddress.map { .tcp(host: $0, port: UInt16(clamping: address.port ?? 0)) }
    }

    private static func address(of descriptor: Int32) -> InheritedSocket.Address? {
        var storage = sockaddr_storage()
        var length = socklen_t(MemoryLayout<sockaddr_storage>.size)
        // The storage is large enough and aligned for every family; the kernel says which one it filled in.
        return withUnsafeMutableBytes(of: &storage) { bytes -> InheritedSocket.Address? in
            guard let base = bytes.baseAddress,
                getsockname(descriptor, base.assumingMemoryBound(to: sockaddr.self), &length) == 0
            else { return nil }
            switch Int32(bytes.load(as: sa_family_t.self)) {
            case AF_INET: return tcp(SocketAddress(bytes.load(as: sockaddr_in.self)))
            case AF_INET6: return tcp(SocketAddress(bytes.load(as: sockaddr_in6.self)))
            case AF_UNIX:
                let start = MemoryLayout<sockaddr_un>.offset(of: \.sun_path) ?? 2
                let path = bytes[start..<min(Int(length), bytes.count)].prefix { $0 != 0 }
                return .path(String(decoding: path, as: UTF8.self))
            default: return nil
            }
        }
    }
}
