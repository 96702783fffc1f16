import Addresses
import Bytes

/// How the proxy presents itself in place of the members.
public struct ProxyRegistration: Sendable, Equatable {
    /// Empty: MemberList goes to the members.
    public var advertisedURL = ""
    public var prefix: [UInt8] = []
    public var secondsToLive: Int64 = 0

    /// For `quorate proxy`, which need not accept what etcd accepts.
    func checkStrictly() throws(ConfigurationError) {
        guard advertisedURL.isEmpty || (try? EndpointAddress(parsing: advertisedURL)) != nil else {
            throw ConfigurationError(
                "invalid value \(GoText.quoted(advertisedURL)) for --advertise-client-url (allowed: HOST:PORT or a URL)")
        }
        guard (try? check()) == nil else { return }
        throw ConfigurationError("--resolver-prefix, a positive --resolver-ttl and --advertise-client-url must be set together")
    }

    /// The rules and the words of etcd.
    func check() throws(ConfigurationError) {
        if prefix.isEmpty {
            guard secondsToLive < 1 else { throw ConfigurationError("invalid resolver-prefix \(GoText.quoted(prefix))") }
            return
        }
        guard secondsToLive >= 1 else { throw ConfigurationError("invalid resolver-ttl \(secondsToLive)") }
        guard !advertisedURL.isEmpty else {
            throw ConfigurationError("invalid advertise-client-url \(GoText.quoted(advertisedURL))")
        }
    }
}
