import Addresses
import GRPC
import HTTP

extension GRPCTarget {
    public init(_ address: EndpointAddress) {
        self.init(
            address: address.isUnixSocket ? .unix(path: address.socketPath) : .tcp(host: address.host, port: Int(address.port)),
            isSecure: address.isSecure, authority: address.requestAuthority)
    }

    /// Without port; for a socket the name that its certificate must be valid for.
    public var host: String {
        switch address {
        case .tcp(let host, _): host
        case .unix: "localhost"
        }
    }
}
