import ClientAPI
import GRPC
import Glibc
import HTTP
import LinuxHost
import Member
import NIOCore
import Records
import Telemetry

/// Where ``ControlRouter`` answers: in the directory that systemd gives the unit for its run, or else on a socket that a file beside
/// the member's data names.
struct ControlSocket {
    let endpoint: ServerEndpoint
    let directory: String

    static var runtimeDirectory: String? {
        getenv("RUNTIME_DIRECTORY").flatMap { String(cString: $0).split(separator: ":").first.map(String.init) }
    }

    func close() {
        LocalSocket.remove(from: directory)
        _ = endpoint.close()
    }
}

extension ControlSocket {
    /// A member that cannot do so serves its clients all the same.
    static func listen(
        in data: DataDirectory, _ network: PeerNetwork, _ member: MemberThread, _ configuration: ServerConfiguration, _ log: Log,
        makeRouter: @escaping @Sendable (LoopMember, _ secret: String?) -> ControlRouter
    ) -> ControlSocket? {
        let runtime = ControlSocket.runtimeDirectory
        let directory = runtime ?? data.memberPath
        // After those of clients' loops, three for each, and of the peers' loop.
        let index = 3 * MemberDaemon.loopCount + 1
        do {
            let socket = try runtime == nil ? LocalSocket.listen(namedIn: directory) : LocalSocket.listen(in: directory)
            let server = try HTTPServer.make(group: network.group, configuration: configuration) { loop in
                let router = makeRouter(LoopServices.link(loop, index: index, member), socket.secret)
                return ServerApplication(
                    http2: GRPCDispatcher(router: NoProcedures(), http: router, loop: loop), http1: router)
            }.wait()
            return ControlSocket(endpoint: try server.listen(on: .descriptor(socket.descriptor)).wait(), directory: directory)
        } catch {
            log.warn("local commands cannot reach the member", ["error": .error(error)])
            return nil
        }
    }
}
