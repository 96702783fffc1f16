import Bytes
import CommandLine
import Configuration
import Enrolment
import LinuxHost
import TLS

/// The flags that `init` and `join` share.
struct NodeOptions {
    /// Files from the operator's own CA.
    struct Credentials {
        let certificate: String
        let key: String
        let bundle: String

        fileprivate init(_ paths: [String]) throws(TLSError) {
            (certificate, key, bundle) = (paths[0], paths[1], paths[2])
            _ = try TLSClientContext(settings)
        }

        var settings: TLSClientSettings {
            ProxyCredentials(certificateFile: certificate, keyFile: key, bundleFile: bundle).settings
        }
    }

    static let flags: [Flag] = [
        Flag("name", "NAME", "Name of this member or proxy. Default: the host name."),
        Flag(
            "address", "HOST",
            "IP address or DNS name at which other hosts reach this member. Default: detected. With --dir, a proxy listens on it if it is a loopback address."
        ),
        Flag("zone", "NAME", "Failure domain of this host, such as a rack or a data center."),
        Flag("client-port", "PORT", "Port for clients. Default: 2379, or 23790 for a proxy."),
        Flag("peer-port", "PORT", "Port for other members. Default: 2380."),
        Flag("cert", "FILE", "Use this certificate from your own CA for the client port. You renew it."),
        Flag("key", "FILE", "Private key for --cert."),
        Flag("cacert", "FILE", "CA bundle for --cert."),
        Flag(
            "peer-cert", "FILE", "Certificate for the peer port, from a separate CA. Default: from a peer CA that init creates."),
        Flag("peer-key", "FILE", "Private key for --peer-cert."),
        Flag("peer-cacert", "FILE", "CA bundle for --peer-cert."),
    ].shared(in: FlagGroup("Host flags", "Describe the new member or proxy to init and join."))

    let name: String
    var address: String?
    let zone: String
    var clientPort: UInt16?
    let peerPort: UInt16
    let credentials: Credentials?
    let peerCredentials: Credentials?

    init(_ words: CommandWords) throws {
        name = words.values["name"] ?? HostName.current
        guard NodeName.isValid(name) else {
            throw CommandFailure.usage("--name \(GoText.quoted(name)): expected \(NodeName.rule)")
        }
        zone = words.values["zone"] ?? ""
        guard MemberZone.isValid(zone) else {
            throw CommandFailure.usage("--zone \(GoText.quoted(zone)): expected \(NodeName.rule)")
        }
        address = try words.values["address"].map(HostAddress.parse)
        clientPort = try words.port("client-port")
        peerPort = try words.port("peer-port") ?? 2380
        credentials = try words.files("cert", "key", "cacert").map(Credentials.init)
        peerCredentials = try words.files("peer-cert", "peer-key", "peer-cacert").map(Credentials.init)
        if credentials == nil, peerCredentials != nil { throw CommandFailure.usage("--peer-cert requires --cert") }
    }
}
