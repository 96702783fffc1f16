import Configuration
import GRPC
import Glibc
import HTTP2
import LinuxHost
import Member
import NIOCore
import Telemetry

/// Where ``ControlRouter`` answers: in the directory that systemd gives the unit for its run, or else beside the member's data, with which it is
/// moved and removed.
struct ControlSocket {
    private let endpoint: ServerEndpoint
    private let directory: String

    static func directory(_ configuration: MemberConfiguration) -> String {
        let given = getenv("RUNTIME_DIRECTORY").map { String(cString: $0) } ?? ""
        return given.split(separator: ":").first.map(String.init) ?? DataDirectory(configuration.dataDirectory).memberPath
    }

    init(_ directory: String, _ server: HTTPServer) throws {
        self.directory = directory
        endpoint = try server.listen(on: .descriptor(try LocalSocket.listen(in: directory))).wait()
    }

    func close() {
        LocalSocket.remove(from: directory)
        _ = endpoint.close()
    }
}

extension MemberDaemon {
    /// A member that cannot do so serves its clients all the same.
    func listenToThisHost(_ network: PeerNetwork, _ member: MemberThread, _ serving: Serving) -> ControlSocket? {
        let directory = ControlSocket.directory(configuration)
        // After those of clients' loops, three for each, and of the peers' loop.
        let index = 3 * MemberDaemon.loopCount + 1
        let name = configuration.name
        do {
            let server = try HTTPServer.make(group: network.group, configuration: serving.server) { loop in
                let router = ControlRouter(LoopServices.link(loop, index: index, member), name: name)
                return ServerApplication(
                    http2: GRPCDispatcher(router: NoProcedures(), http: router, loop: loop), http1: router)
            }.wait()
            return try ControlSocket(directory, server)
        } catch {
            log.warn("commands of this host cannot reach the member", ["error": .error(error)])
            return nil
        }
    }
}
