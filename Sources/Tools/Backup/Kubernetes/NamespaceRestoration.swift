import Bytes
import ClusterAccess
import CommandLine
import EtcdAPI

/// `--kubernetes-namespace`: reads a namespace's objects from a snapshot and from the cluster, and carries out a ``NamespacePlan``.
struct NamespaceRestoration {
    private let run: Invocation
    private let namespace: String
    /// With a slash at each end; nil if it has to be found.
    private let givenPrefix: [UInt8]?

    init(_ run: Invocation, namespace: String, etcdPrefix: String?) throws(CommandFailure) {
        guard (1...63).contains(namespace.count),
            namespace.allSatisfy({ $0.isASCII && ($0.isLowercase || $0.isNumber || $0 == "-") })
        else {
            throw .usage(
                "--kubernetes-namespace \(GoText.quoted(namespace)): expected one name of lowercase letters, digits and hyphens")
        }
        (self.run, self.namespace) = (run, namespace)
        let slash = UInt8(ascii: "/")
        givenPrefix = etcdPrefix.map { [slash] + $0.argumentBytes.split(separator: slash).flatMap { $0 + [slash] } }
    }

    private var ownKey: KubernetesKey { KubernetesKey(resource: KubernetesKey.namespaces, namespace: namespace, name: namespace) }

    /// - Parameter state: the snapshot's revision and time.
    func restore(from path: String, _ state: String) throws(CommandFailure) {
        let (segment, definitions) = (Array(namespace.utf8)[...], Array("customresourcedefinitions".utf8)[...])
        let snapshot = try SnapshotKeys(path) { key in
            key.split(separator: UInt8(ascii: "/")).contains { $0 == segment || $0 == definitions }
        }
        let prefix = try prefix(in: snapshot, state)
        var objects: [ObjectSummary] = []
        for stored in snapshot.keys {
            guard let key = Self.key(stored, below: prefix), key.namespace == namespace, let pair = try snapshot.pair(stored)
            else {
                continue
            }
            objects.append(ObjectSummary(key, value: pair.value))
        }
        guard !objects.contains(where: { $0.key == ownKey && $0.isBeingDeleted }) else {
            throw CommandFailure(
                "namespace \(namespace) was already terminating as of \(state): choose an earlier time with --at")
        }
        let cluster = try read(like: objects, of: snapshot, below: prefix)
        try refuseIfTerminating(cluster.objects[ownKey])
        let plan = NamespacePlan(objects, into: cluster)
        let raced = run.isOn("dry-run") ? [] : try write(plan, from: snapshot, below: prefix)
        var lostVolumes: [ObjectSummary] = []
        for claim in plan.groups.joined() {
            if let volume = claim.volume, try current(prefix, "persistentvolumes/" + volume) == nil { lostVolumes.append(claim) }
        }
        let report = NamespaceReport(
            plan: plan, prefix: prefix, raced: raced, lostVolumes: lostVolumes, isDryRun: run.isOn("dry-run"))
        run.output.line("namespace \(namespace) as of \(state):")
        for line in report.lines { run.output.keyLine(Array(line.utf8)) }
        let blocked = plan.omitted.count { $0.reason.isObstacle }
        let added: [JSON] = plan.groups.joined().filter { !raced.contains($0.key) }.map {
            .strings(["kind": $0.kind, "name": $0.key.name])
        }
        if !added.isEmpty { CommandReport.markChanged() }
        CommandReport.merge(.fields(["objects": .array(added), "blocked": .count(blocked)]))
        guard blocked == 0 else {
            throw CommandFailure(
                "\(blocked) \(blocked == 1 ? "object" : "objects") cannot be restored yet: see above, then run this again")
        }
    }

    private static func key(_ stored: [UInt8], below prefix: [UInt8]) -> KubernetesKey? {
        guard stored.starts(with: prefix), let path = String(validating: stored.dropFirst(prefix.count), as: UTF8.self) else {
            return nil
        }
        return KubernetesKey(path: path)
    }

    /// What precedes the key of the Namespace object.
    private func prefix(in snapshot: SnapshotKeys, _ state: String) throws(CommandFailure) -> [UInt8] {
        let ending = Array("/\(ownKey.path)".utf8)
        var found: [[UInt8]] = []
        for key in snapshot.keys where key.suffix(ending.count).elementsEqual(ending) {
            guard let pair = try snapshot.pair(key), ObjectSummary(ownKey, value: pair.value).kind == "Namespace" else {
                continue
            }
            found.append(Array(key.dropLast(ending.count - 1)))
        }
        let matching = found.filter { givenPrefix == nil || $0 == givenPrefix }
        if matching.count == 1 { return matching[0] }
        guard !found.isEmpty else {
            throw CommandFailure("there is no namespace \(namespace) as of \(state): choose a time before its deletion with --at")
        }
        let choices = found.map { GoText.quoted($0.count > 1 ? Array($0.dropLast()) : $0) }.joined(separator: " or ")
        throw CommandFailure("as of \(state), namespace \(namespace) is stored under \(choices): set --etcd-prefix accordingly")
    }

    // MARK: The cluster

    private func current(_ prefix: [UInt8], _ path: String) throws(CommandFailure) -> KeyValue? {
        try run.ask(RangeRequest(key: prefix + Array(path.utf8))).kvs.first
    }

    private func forEachObject(at path: String, below prefix: [UInt8], _ body: (ObjectSummary) -> Void) throws(CommandFailure) {
        var keys = ClusterKeys(try run.cluster(), prefix: prefix + Array(path.utf8))
        while let pair = try keys.next() {
            if let key = Self.key(pair.key, below: prefix) { body(ObjectSummary(key, value: pair.value)) }
        }
    }

    /// Reads only the resources that the backup has.
    private func read(like objects: [ObjectSummary], of snapshot: SnapshotKeys, below prefix: [UInt8]) throws(CommandFailure)
        -> NamespacePlan.Cluster
    {
        var cluster = NamespacePlan.Cluster()
        let samples = Dictionary(objects.map { ($0.key.resource, $0.key) }) { first, _ in first }
        for (resource, sample) in samples where resource != "events" {
            try forEachObject(at: "\(resource)/\(namespace)/", below: prefix) { cluster.objects[$0.key] = $0 }
            if let definition = sample.definitionPath, try snapshot.pair(prefix + Array(definition.utf8)) != nil,
                try current(prefix, definition) == nil
            {
                cluster.undefinedResources.insert(resource)
            }
        }
        try forEachObject(at: KubernetesKey.services + "/", below: prefix) { service in
            for address in service.addresses { cluster.addresses[address] = service.key }
        }
        cluster.objects[ownKey] = try current(prefix, ownKey.path).map { ObjectSummary(ownKey, value: $0.value) }
        return cluster
    }

    private func refuseIfTerminating(_ current: ObjectSummary?) throws(CommandFailure) {
        guard let current else { return }
        if current.isOpaque {
            run.warn("namespace \(namespace) is encrypted: if it is terminating, run this again when it is gone")
        }
        guard current.isBeingDeleted else { return }
        throw CommandFailure(
            "namespace \(namespace) is terminating, so Kubernetes would delete the restored objects: "
                + "wait for it with kubectl wait --for=delete namespace/\(namespace)")
    }

    /// Returns the objects that a controller or a client has created meanwhile.
    private func write(_ plan: NamespacePlan, from snapshot: SnapshotKeys, below prefix: [UInt8]) throws(CommandFailure)
        -> Set<KubernetesKey>
    {
        var changes = KeyChanges(run)
        for group in plan.groups {
            var together: [KeyChange] = []
            for object in group {
                guard let pair = try snapshot.pair(prefix + Array(object.key.path.utf8)) else { continue }
                together.append(KeyChange(now: nil, value: pair.value, key: pair.key))
            }
            try changes.add(together: together)
        }
        try changes.write()
        return Set(changes.conflicts.compactMap { Self.key($0, below: prefix) })
    }
}
