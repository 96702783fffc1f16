import Addresses
import Bytes
import HTTP

/// A URL from the configuration, with the name of its setting for errors.
struct ConfiguredURL: Sendable, Equatable {
    let setting: String
    let url: String
}

/// Where a bucket, or a service that issues credentials, is reached.
struct ServiceAddress: Sendable, Equatable {
    /// `addressing_style`: whether the bucket's name is in the host name or in the path.
    enum Style: String {
        /// In the host name at AWS, and in the path at other servers.
        case auto
        case virtual, path
    }

    private(set) var hostName: String
    private let port: UInt16
    let isSecure: Bool
    /// What precedes an object's name in paths: percent-encoded, without a slash at the end.
    private(set) var path = ""

    var connect: ConnectAddress { .tcp(host: hostName, port: Int(port)) }

    /// The `Host` of requests.
    var host: String {
        let name = hostName.contains(":") ? "[\(hostName)]" : hostName
        return port == (isSecure ? 443 : 80) ? name : "\(name):\(port)"
    }

    var isLoopback: Bool { EndpointAddress(scheme: .http, host: hostName, port: port).isLoopback }
    var origin: String { (isSecure ? "https://" : "http://") + host }

    init(httpsHost: String) { (hostName, port, isSecure) = (httpsHost, 443, true) }

    /// `http[s]://HOST[:PORT][/PATH]`
    /// - Parameter isResource: the URL names one document, so its path and query are sent as they are written.
    init(_ endpoint: ConfiguredURL, isResource: Bool = false) throws(ObjectStorageProblem) {
        let url = URLParts(endpoint.url)
        isSecure = url.scheme == "https"
        guard isSecure || url.scheme == "http", isResource || url.query.isEmpty, url.fragment.isEmpty,
            let address = try? EndpointAddress(parsing: url.authority ?? "", defaultPort: isSecure ? 443 : 80),
            !address.isUnixSocket
        else { throw ObjectStorageProblem(.settings, endpoint.setting, "\"\(endpoint.url)\": expected https://HOST[:PORT]") }
        (hostName, port) = (address.host, address.port)
        path =
            isResource
            ? (url.path.isEmpty ? "/" : url.path) + url.query
            : url.path.split(separator: "/").map { "/" + PercentEncoding.encode(String($0)) }.joined()
    }

    /// The address of a bucket of this server. As with AWS's tools, a name that cannot be part of the host name goes into the path.
    func bucket(_ name: String, inHostName: Bool) -> ServiceAddress {
        var address = self
        if inHostName, IPAddressBytes(hostName) == nil, fitsHostName(name) {
            address.hostName = "\(name).\(hostName)"
        } else {
            address.path += "/" + PercentEncoding.encode(name)
        }
        return address
    }

    /// A wildcard certificate covers one label only.
    private func fitsHostName(_ bucket: String) -> Bool {
        let labels = bucket.split(separator: ".", omittingEmptySubsequences: false)
        return (labels.count == 1 || !isSecure)
            && labels.allSatisfy { label in
                (1...63).contains(label.count) && label.first != "-" && label.last != "-"
                    && label.allSatisfy { $0.isLowercase || $0.isNumber || $0 == "-" }
            }
    }
}
