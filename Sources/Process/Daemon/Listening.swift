import Configuration
import HTTP

extension EndpointURL {
    public var listenAddress: ListenAddress {
        if isUnixSocket { return .unix(path: socketPath, replaceExisting: true) }
        return .tcp(host: host, port: Int(port))
    }
}
