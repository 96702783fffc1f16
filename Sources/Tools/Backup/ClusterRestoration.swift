import Bytes
import ClusterAccess
import CommandLine
import EtcdAPI
import LinuxHost

/// `quorate backup restore --into-cluster`: restores some keys in a running cluster, and touches nothing else. A key is written only
/// if no client has changed it meanwhile.
struct ClusterRestoration {
    private enum Part {
        case keys(KeySelection)
        case namespace(NamespaceRestoration)
    }

    /// They have no meaning for a snapshot or a data directory.
    static let ownFlags = ["prefix", "exact-key", "only-missing", "kubernetes-namespace", "etcd-prefix"]

    private let call: BackupCall
    private let part: Part

    init(_ call: BackupCall) throws(CommandFailure) {
        self.call = call
        let words = call.run.words
        if let namespace = words.values["kubernetes-namespace"] {
            if let other = ["prefix", "exact-key", "with-leased"].first(where: { words.values[$0] != nil || words.isOn($0) }) {
                throw .usage("--kubernetes-namespace cannot be used with --\(other)")
            }
            guard words.truth("only-missing") != false else { throw .usage("--kubernetes-namespace only adds what is missing") }
            part = .namespace(try NamespaceRestoration(call.run, namespace: namespace, etcdPrefix: words.values["etcd-prefix"]))
            return
        }
        guard words.values["etcd-prefix"] == nil else { throw .usage("--etcd-prefix requires --kubernetes-namespace") }
        part = .keys(
            try KeySelection(
                prefixes: words.all("prefix").map(\.argumentBytes), keys: words.all("exact-key").map(\.argumentBytes)))
    }

    /// Another cluster's keys come in only where that cluster is named.
    private func select(in all: BackupCatalog) throws(CommandFailure) -> RestorationPoint {
        let (request, owner): (RestoreRequest, BackupOwner) = (
            try RestoreRequest(call.run.words), try BackupOwner(queriedBy: call)
        )
        let named: String = call.run.options.text("cluster-id")
        if named.isEmpty, let other = all.points.first(where: { $0.full.id == request.backup })?.collection.cluster,
            !owner.isOwnOrPredecessor(other)
        {
            throw CommandFailure(
                "connected to cluster \(owner.cluster), but that backup is of another cluster: to restore its keys, add --cluster-id \(other)"
            )
        }
        return try request.select(in: all, configured: named, for: owner)
    }

    func go() throws(CommandFailure) {
        _ = try call.run.cluster()
        let catalog = try BackupCatalog(call)
        let point = try select(in: catalog)
        let state = try point.text()
        try point.report()
        catalog.announce(point, call.run)
        let scratch = try call.scratch(for: point)
        defer { scratch.remove() }
        try BackupRestoration(point, on: LinuxDisk()).assemble(at: scratch.database)
        switch part {
        case .keys(let selection): try restore(selection, from: scratch.database, state)
        case .namespace(let restoration): try restoration.restore(from: scratch.database, state)
        }
    }

    private func restore(_ selection: KeySelection, from snapshot: String, _ state: String) throws(CommandFailure) {
        let run = call.run
        let earlier = try SnapshotKeys(snapshot, where: selection.contains)
        try reportUnmatched(selection, in: earlier, state)
        let (withLeased, onlyMissing) = (run.isOn("with-leased"), run.isOn("only-missing"))
        var changes = KeyChanges(run)
        let reversion: KeyReversion = KeyReversion(
            selection.keys(of: try run.cluster()), { key throws(CommandFailure) in try run.storedValue(of: key) }, to: earlier,
            { key throws(CommandFailure) in
                try (selection.contains(key) ? earlier : SnapshotKeys(snapshot) { $0 == key }).pair(key)?.value
            },
            onlyAdds: onlyMissing, withLeased: withLeased)
        let leased = try changes.add(reversion, of: selection.disjoint.map(\.bytes), selection.contains)
        run.output.line("as of \(state):")
        try changes.finish()
        if changes.spared > 0 { run.output.line("\(changes.spared) kept, although changed or created since (--only-missing)") }
        if leased > 0 {
            run.output.line(
                "\(leased) skipped: attached to a lease, now or in the backup" + (withLeased ? "" : " (--with-leased)"))
        }
    }

    /// Fails if the whole selection has no key, in the backup or in the cluster.
    private func reportUnmatched(_ selection: KeySelection, in earlier: SnapshotKeys, _ state: String) throws(CommandFailure) {
        let keys = earlier.keys
        let unmatched = selection.selectors.filter { !keys.contains(where: $0.contains) }
        if keys.isEmpty {
            var current = selection.keys(of: try call.run.cluster())
            guard try current.next() != nil else {
                throw CommandFailure(
                    "no key matches \(unmatched.map(\.description).joined(separator: " or ")), in the cluster or as of \(state)")
            }
        }
        for selector in unmatched { call.run.warn("no key matches \(selector) as of \(state)") }
    }
}
