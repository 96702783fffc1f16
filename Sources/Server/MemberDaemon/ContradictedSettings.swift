import Configuration
import Member
import Records
import Telemetry

struct ContradictedSettings {
    let configuration: MemberConfiguration
    let log: Log

    /// The data directory decides which cluster a member belongs to. Warns about settings that were meant for another one, but not
    /// about an `--initial-cluster` that later changes of membership have merely outdated.
    func warn(_ status: MemberStatus) {
        let members = status.membership.members
        guard let own = members.first(where: { $0.id == status.memberID }) else { return }
        let initial = (try? configuration.initialMembers()) ?? []
        let advertised = configuration.initialAdvertisePeerURLs.map(\.description)
        // --initial-cluster may spell the same addresses differently, and its spelling is the one that was stored.
        let spelled = initial.filter { $0.name == configuration.name }.flatMap(\.peerURLs).map(\.description)
        if configuration.explicitSettings.contains("initial-advertise-peer-urls"),
            Set(own.peerURLs).isDisjoint(with: advertised + spelled)
        {
            log.warn(
                "--initial-advertise-peer-urls is ignored: the cluster knows this member under other peer URLs",
                [
                    "initial-advertise-peer-urls": .strings(advertised), "stored-peer-urls": .strings(own.peerURLs),
                    "advice": .string("if the member has moved, run etcdctl member update"),
                ])
        }
        let others = initial.filter { $0.name != configuration.name }
        let names = Set(members.map(\.name))
        let urls = Set(members.flatMap(\.peerURLs))
        let isAnyKnown = others.contains { names.contains($0.name) || !urls.isDisjoint(with: $0.peerURLs.map(\.description)) }
        guard !others.isEmpty, !isAnyKnown, status.membership.removed.isEmpty else { return }
        log.warn(
            "--initial-cluster is ignored: the data directory belongs to a cluster without any of those members",
            [
                "data-dir": .string(configuration.dataDirectory), "initial-cluster": .string(configuration.initialCluster),
                "stored-peer-urls": .strings(urls.sorted()),
                "advice": .string("to join that cluster, stop this member, move its data directory away and start it again"),
            ])
    }
}
