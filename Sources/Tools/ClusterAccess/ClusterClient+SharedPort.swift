import Addresses
import EtcdAPI
import EtcdClient

extension ClusterClient {
    /// A member may advertise only plaintext, but serve TLS on the same port. A client with TLS endpoints then stays with TLS,
    /// because its certificate may be its only credential. Returns the TLS addresses by the URLs that they replace.
    public func tlsAlternatives(of members: [ClusterMember]) -> [String: EndpointAddress] {
        guard endpoints.allSatisfy(\.isSecure) else { return [:] }
        let urls: [String] = members.map(\.clientURLs).filter { $0.allSatisfy { $0.hasPrefix("http://") } }.flatMap(\.self)
        let candidates: [(url: String, address: EndpointAddress)] = urls.prefix(EndpointAddress.mostEndpoints).compactMap { url in
            (try? EndpointAddress(parsing: url)).map { (url, EndpointAddress(scheme: .https, host: $0.host, port: $0.port)) }
        }
        let responses: [Result<StatusResponse, ClientFailure>] = askEach(
            StatusRequest(), at: candidates.map(\.address), timeout: min(settings.timeout, .seconds(2)))
        var alternatives: [String: EndpointAddress] = [:]
        for case (let candidate, .success) in zip(candidates, responses) { alternatives[candidate.url] = candidate.address }
        return alternatives
    }
}
