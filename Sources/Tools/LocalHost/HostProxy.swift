import Addresses
import Bytes
import Configuration
import TLS

/// The proxy on this host, which commands do not use unless they are told to.
public enum HostProxy {
    /// Advice for a command that failed at its default endpoint; nil unless nothing listens there and the proxy does.
    public static func advice(insteadOf endpoint: EndpointAddress, _ security: TLSClientSettings) -> String? {
        guard let url = (HostUnits.proxyConfiguration() ?? ProxyConfiguration()).listenClientURLs.first else { return nil }
        let (proxy, pages) = (HostMember.address(of: url), LocalPages())
        func isListening(_ address: EndpointAddress) -> Bool {
            guard case .failure(let problem) = pages.get(address, "/proxy/endpoints", security) else { return true }
            return !["connection refused", "no such file"].contains { problem.reason.lowercased().contains($0) }
        }
        guard isListening(proxy), !isListening(endpoint) else { return nil }
        return "No member listens at \(endpoint), but this host has a proxy: use --endpoints \(proxy), "
            + "or export ETCDCTL_ENDPOINTS=\(proxy)"
    }
}
