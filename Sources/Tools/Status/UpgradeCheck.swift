import Addresses
import Bytes
import CommandLine
import Configuration
import Daemon
import EtcdAPI
import Glibc
import LinuxHost
import LocalHost
import NIOCore
import Polling
import TLS

/// Finds the clients that a restart would cut off, because the running proxy is of a release that serves every account.
enum UpgradeCheck {
    /// nil if the proxy of this host's unit can be restarted, or does not run.
    /// - Parameter status: its `/proxy/endpoints`.
    static func obstacleToRestart(_ status: JSON?) -> String? {
        guard HostUnits.isRunning(HostUnits.proxy[1]) else { return nil }
        guard HostUnits.proxyConfiguration() != nil else {
            return "its configuration is invalid: first correct what quorate status reports"
        }
        return warning(status)
    }

    /// nil unless a connected client would be refused.
    static func warning(_ status: JSON?) -> String? {
        guard status?["refused_clients"] == nil, let configuration = HostUnits.proxyConfiguration() else { return nil }
        var directory = stat()
        var allowed = AllowedCallers(
            configuration, ownAccount: stat(configuration.dataDirectory, &directory) == 0 ? directory.st_uid : 0)
        allowed.update(AllowedCallers.Lookup(names: allowed.names, ids: []))
        let callers: Set<SocketCaller>
        do { callers = Set(try configuration.lendingListeners.flatMap(Self.callers)) } catch {
            guard !allowed.contains(.unknown), !hasAuthentication(configuration) else { return nil }
            return "after a restart, the proxy may refuse its clients, because their accounts cannot be found (\(error))"
        }
        // An unknown caller is one that has just closed its connection.
        let refused: [SocketCaller] = callers.filter { !allowed.contains($0) && $0 != .unknown }
        guard !refused.isEmpty, !hasAuthentication(configuration) else { return nil }
        let labels: [String] = refused.map { $0.label(name: $0.account.flatMap(Accounts.name)) }.sorted()
        let accounts: [String] = refused.compactMap(\.account).map { (Accounts.name(of: $0) ?? String($0)).shellQuoted }.sorted()
        var steps: [String] = refused.contains(.remote) ? ["set allow-remote-clients"] : []
        if !accounts.isEmpty { steps.append("run quorate proxy allow " + accounts.joined(separator: " ")) }
        return
            "after a restart, the proxy would refuse \(labels.joined(separator: " and ")): first \(steps.joined(separator: ", and "))"
    }

    private static func callers(of url: EndpointURL) throws -> [SocketCaller] {
        let places: [SocketAddress] =
            try url.isUnixSocket
            ? [SocketAddress(unixDomainSocketPath: url.socketPath)] : ListeningPlace.places(of: url.host, port: Int(url.port))
        return try places.flatMap { try SocketTable.callers(of: $0) }
    }

    /// False also if that cannot be found out, or if the proxy's certificate names a user.
    private static func hasAuthentication(_ configuration: ProxyConfiguration) -> Bool {
        guard (try? TLSPeerIdentity(certificateFile: configuration.memberSecurity.certificateFile))?.commonName == "",
            let url = configuration.lendingListeners.first
        else { return false }
        var security = TLSClientSettings()
        // The request carries no secret, and the listener's certificate need not name a local address.
        security.skipsVerification = true
        let request: [UInt8] = Array(#"{"key":"AA==","count_only":true}"#.utf8)
        let body: [UInt8]? = try? LocalPages().begin(HostMember.address(of: url), "/v3/kv/range", security, body: request)().get()
            .body
        return body.flatMap { try? JSON(parsing: $0) }?["message"]?.string == EtcdError.userEmpty.message
    }
}
