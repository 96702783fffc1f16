import Addresses
import EtcdAPI
import EtcdClient
import HTTP
import LinuxHost
import MemberAccess
import Synchronization

/// Queries every member for its status and metrics. None of its requests needs a quorum.
final class ClusterSurvey: Sendable {
    /// Kept so that members stay in the table, and reachable, after the configured endpoints have failed.
    private struct Memory {
        var members: [ClusterMember] = []
        var cluster: UInt64 = 0
        var zones: [UInt64: String] = [:]
    }

    private static let timeout: Duration = .seconds(2)
    private static let mostAddresses: Int = 64

    private let client: ClusterClient
    private let memory: Mutex<Memory> = Mutex(Memory())

    init(_ client: ClusterClient) { self.client = client }

    func report() throws(APIError) -> ClusterReport {
        var known = memory.withLock { $0 }
        // Probes share one login, which would fail for all of them if it were tried at a member that is down.
        if !client.settings.user.isEmpty { _ = try? client.ask(StatusRequest(), timeout: Self.timeout) }
        let earlier = known.members.flatMap(addresses)
        var probes = probe(client.endpoints + earlier)
        // The configured endpoints decide which cluster is shown. Its most advanced member has the newest member list.
        let configured = client.endpoints.compactMap { probes[$0]?.status?.header?.clusterId }
        known.cluster = configured.first ?? known.cluster
        let sources = probes.filter { $0.value.status?.header?.clusterId == known.cluster }
        let newest = sources.max { $0.value.status?.raftAppliedIndex ?? 0 < $1.value.status?.raftAppliedIndex ?? 0 }?.key
        // A user who may not read the status may still read the member list.
        let source: EndpointAddress? = newest ?? client.endpoints.first { probes[$0]?.isStatusDenied == true }
        if source != nil || known.members.isEmpty {
            do throws(ClientFailure) {
                let list: MemberListResponse = try client.ask(MemberListRequest(), at: source, timeout: Self.timeout)
                (known.members, known.cluster) = (list.members, list.header?.clusterId ?? known.cluster)
            } catch { if known.members.isEmpty { return try reportOfEndpoints(probes, after: error) } }
        }
        probes.merge(probe(known.members.flatMap(addresses).filter { probes[$0] == nil })) { first, _ in first }

        let samples = known.members.map { member in
            let own = addresses(of: member).compactMap { probes[$0] }
            // A configured endpoint stands in for a member whose advertised URLs cannot be reached from here.
            let responding = (own + client.endpoints.compactMap { probes[$0] }).first { $0.status?.header?.memberId == member.id }
            var probe = responding ?? own.first ?? MemberProbe(failure: "it advertises no usable client URL")
            if responding == nil, probe.status != nil { probe = MemberProbe(failure: "another member responds at its URL") }
            probe.zone = probe.zone ?? known.zones[member.id]
            return MemberSample(member: member, probe: probe)
        }
        known.zones = Dictionary(samples.map { ($0.member.id, $0.probe.zone ?? "") }) { first, _ in first }
        memory.withLock { [known] in $0 = known }
        return ClusterReport(cluster: known.cluster, samples, now: now)
    }

    private var now: Double { Double(SystemClock.wallNanoseconds()) / 1e9 }

    /// The member list may need a login, and a login needs a quorum. The metrics of the configured endpoints still show its loss.
    private func reportOfEndpoints(
        _ probes: [EndpointAddress: MemberProbe], after failure: ClientFailure
    ) throws(APIError) -> ClusterReport {
        let samples = client.endpoints.enumerated().map { index, address in
            MemberSample(
                member: ClusterMember(id: UInt64(index + 1), name: address.authority), probe: probes[address] ?? MemberProbe())
        }
        guard samples.contains(where: \.responds), !samples.contains(where: \.hasLeader) else { throw APIError(failure) }
        return ClusterReport(cluster: nil, samples, now: now)
    }

    /// Credentials that were configured for TLS endpoints are not sent to a plaintext URL.
    private func addresses(of member: ClusterMember) -> [EndpointAddress] {
        let needsTLS = client.endpoints.allSatisfy(\.isSecure)
        return member.clientURLs.compactMap { try? EndpointAddress(parsing: $0) }.filter { $0.isSecure || !needsTLS }
    }

    /// In parallel, so that members that do not respond cost one timeout together.
    private func probe(_ addresses: [EndpointAddress]) -> [EndpointAddress: MemberProbe] {
        let results = Results()
        var seen: Set<EndpointAddress> = []
        let threads = addresses.filter { seen.insert($0).inserted }.prefix(Self.mostAddresses).compactMap { address in
            let work: @Sendable () -> Void = { [self] in
                let probe = probe(address)
                results.probes.withLock { $0[address] = probe }
            }
            let thread = DaemonThread.attempt("probe", work)
            if thread == nil { work() }
            return thread
        }
        for thread in threads { thread.join() }
        return results.probes.withLock { $0 }
    }

    private func probe(_ address: EndpointAddress) -> MemberProbe {
        var probe = MemberProbe()
        let start = ContinuousClock.now
        do throws(ClientFailure) {
            probe.status = try client.ask(StatusRequest(), at: address, timeout: Self.timeout)
            probe.roundTrip = (.now - start) / .seconds(1)
            probe.zone = client.zone(at: address, timeout: Self.timeout)
        } catch {
            switch error {
            case .unreachable(let problems), .inDoubt(let problems): probe.failure = problems.last?.text ?? "timed out"
            default: probe.failure = error.description
            }
            // The message begins with "etcdserver:" or "auth:", depending on the release.
            probe.isStatusDenied = error.refusal?.message.hasSuffix("permission denied") == true
        }
        if probe.isStatusDenied { probe.healthFailure = MemberClient().healthFailure(address, client.settings.security) }
        // Also after a failure: metrics need no login, which is impossible without a quorum.
        probe.metrics = MemberClient().metrics(at: address, client.settings.security).flatMap(MemberMetrics.init)
        return probe
    }

    private final class Results: Sendable {
        let probes: Mutex<[EndpointAddress: MemberProbe]> = Mutex([:])
    }
}
