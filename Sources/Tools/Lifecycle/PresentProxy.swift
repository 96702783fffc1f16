import Addresses
import Bytes
import Configuration
import Daemon
import Enrolment
import LinuxHost
import LocalHost
import Rebuild
import TLS

/// The cluster that this host's proxy uses before a join.
struct PresentProxy: Sendable {
    /// Those of its configuration, and the members that it has discovered.
    let endpoints: [EndpointAddress]
    /// nil if the proxy has not recorded it.
    private let cluster: UInt64?
    private let security: TLSClientSettings

    init(_ configuration: ProxyConfiguration) {
        let directory: String = configuration.dataDirectory
        let known: JSON? = HostLayout.asOwner(of: directory) {
            directory.isEmpty ? nil : try? JSON(parsing: SmallFile.contents(directory + "/members.json", waits: false))
        }
        let discovered: [String] = ["members", "seeds"].flatMap { known?.texts(of: $0) ?? [] }
        var seen: Set<EndpointAddress> = []
        let all: [EndpointAddress] = configuration.endpoints + discovered.compactMap { try? EndpointAddress(parsing: $0) }
        endpoints = Array(all.filter { seen.insert($0).inserted }.prefix(EndpointAddress.mostEndpoints))
        (cluster, security) = (known?["clusterID"]?.id, TLSClientSettings(configuration.memberSecurity))
    }

    /// - Parameter lineage: a cluster and its predecessors; empty from earlier releases.
    func mayFollow(_ lineage: [UInt64]) -> Bool { lineage.isEmpty || cluster.map(lineage.contains) != false }

    func knows(any addresses: [EndpointAddress]) -> Bool { addresses.contains(where: endpoints.contains) }

    /// Why the proxy's certificate or CA does not work with these members; nil if it works with one. Throws if none responds.
    func rejection(by addresses: [EndpointAddress]) throws(EnrolmentError) -> String? {
        let client: EnrolmentClient
        do { client = try EnrolmentClient(security, timeout: .seconds(10)) } catch { return "\(error)" }
        var failures: [EnrolmentError] = []
        for address in addresses {
            do {
                _ = try client.send(.report, to: address)
                return nil
            } catch { failures.append(error) }
        }
        guard let refusal = failures.first(where: { $0.kind == .refused }) else {
            throw EnrolmentError(failures.map(\.description).joined(separator: "; "), .unreachable)
        }
        return refusal.description
    }

    /// An endpoint that still responds to the proxy, for a cluster that is neither the token's nor replaced by it.
    func abandonedEndpoint(for token: JoinToken, lineage: [UInt64]) -> EndpointAddress? {
        endpoints.filter { $0 != token.addresses.first }.concurrentMap { isForeign($0, token, lineage) ? $0 : nil }
            .compactMap(\.self).first
    }

    private func isForeign(_ address: EndpointAddress, _ token: JoinToken, _ lineage: [UInt64]) -> Bool {
        let (id, looksTheSame): (UInt64?, Bool)
        // This route also responds to a certificate that has expired or is revoked.
        if address.scheme == .https,
            let response = try? EnrolmentClient(security, timeout: .seconds(5)).send(
                .authorities, PinnedCluster.query, to: address)
        {
            id = response["lineage"]?.ids?.last
            looksTheSame = CertificateDetails.all(in: response.text(of: "ca")).contains { $0.publicKeyHash == token.pin }
        } else if let response = try? LocalPages().begin(address, "/v3/maintenance/status", security, body: Array("{}".utf8))()
            .get()
        {
            id = (try? JSON(parsing: response.body))?["header"].flatMap { UInt64($0.text(of: "cluster_id")) }
            looksTheSame = token.addresses.contains(address)
        } else {
            return false
        }
        guard let known = id ?? cluster, !lineage.isEmpty else { return !looksTheSame }
        return !lineage.contains(known)
    }
}
