import Configuration
import LinuxHost
import Polling

/// The callers to which a proxy lends its certificate.
public struct AllowedCallers: Equatable, Sendable {
    /// The outcome of looking up some accounts. Those that were not found are missing.
    public struct Lookup: Sendable {
        public var ids: [String: UInt32] = [:]
        public var names: [UInt32: String] = [:]

        public init() {}

        /// Blocks.
        public init(names: [String], ids: Set<UInt32>) {
            for name in names { self.ids[name] = Accounts.id(of: name) }
            for id in ids { self.names[id] = Accounts.name(of: id) }
        }
    }

    public let names: [String]
    /// Of ``names``, as far as they have been looked up.
    public private(set) var ids: [String: UInt32] = [:]
    private let numbers: Set<UInt32>
    private let allowsAllAccounts: Bool
    private let allowsRemoteClients: Bool

    /// - Parameter ownAccount: the one under which the proxy runs.
    public init(_ configuration: ProxyConfiguration, ownAccount: UInt32) {
        let words: [String] = configuration.allowedUsers
        names = words.filter { $0 != "*" && UInt32($0) == nil }
        numbers = Set(words.compactMap { UInt32($0) } + [0, ownAccount])
        allowsAllAccounts = words.contains("*")
        allowsRemoteClients = configuration.allowsRemoteClients
    }

    public func contains(_ caller: SocketCaller) -> Bool {
        switch caller {
        case .account(let id): allowsAllAccounts || numbers.contains(id) || ids.values.contains(id)
        case .unknown: allowsAllAccounts
        case .remote: allowsRemoteClients
        }
    }

    /// A name that is not found keeps its ID until another account has that, so that an outage of a directory server cuts nobody off.
    public mutating func update(_ lookup: Lookup) {
        for name in names {
            let isReassigned: Bool = ids[name].flatMap { lookup.names[$0] }.map { $0 != name } ?? false
            ids[name] = lookup.ids[name] ?? (isReassigned ? nil : ids[name])
        }
    }

    /// Takes over what an earlier list had found for the same names.
    public mutating func keepIDs(of earlier: AllowedCallers) { ids = earlier.ids.filter { names.contains($0.key) } }
}

extension ProxyConfiguration {
    /// Names the clients that the operator probably expects to be served, and that would be refused.
    public var lendingWarnings: [String] {
        let listeners: [EndpointURL] = lendingListeners.filter { !$0.isUnixSocket }
        var warnings: [String] = listeners.filter { !allowsRemoteClients && !$0.isLoopback }.map {
            "\($0) requires no client certificate, so it serves other hosts only with authentication or allow-remote-clients"
        }
        guard !listeners.isEmpty, !allowedUsers.contains("*") else { return warnings }
        do { try SocketTable.checkSupport() } catch {
            warnings.append(
                "the kernel does not report the accounts of TCP clients (\(error)), so the proxy serves them only with authentication: "
                    + "load the module tcp_diag, use a Unix socket, or set allowed-users: '*'")
        }
        return warnings
    }
}

extension SocketCaller {
    public var account: UInt32? { if case .account(let id) = self { id } else { nil } }

    /// - Parameter name: of the account, if it has one.
    public func label(name: String?) -> String {
        switch self {
        case .account(let id): "the account \(name ?? String(id))"
        case .remote: "a client on another host or in a container"
        case .unknown: "an unidentified local client"
        }
    }
}
