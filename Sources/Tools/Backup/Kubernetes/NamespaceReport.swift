import Bytes

/// What the restore of a namespace prints.
struct NamespaceReport {
    let plan: NamespacePlan
    let prefix: [UInt8]
    /// Planned, but created by someone else first.
    let raced: Set<KubernetesKey>
    /// Restored claims whose PersistentVolume is gone.
    let lostVolumes: [ObjectSummary]
    let isDryRun: Bool

    var lines: [String] {
        let planned = Array(plan.groups.joined())
        let added = planned.filter { !raced.contains($0.key) }
        var lines = Self.byKind(added).map { "+ \($0.kind): \($0.names.joined(separator: ", "))" }
        lines.append("\(added.count) added" + (isDryRun ? " (dry run)" : ""))
        func omitted(_ reason: NamespacePlan.Omission) -> [ObjectSummary] {
            plan.omitted.filter { $0.reason == reason }.map(\.object)
        }
        func count(_ heading: String, _ objects: [ObjectSummary]) {
            guard !objects.isEmpty else { return }
            lines.append("\(heading): " + Self.byKind(objects).map { "\($0.kind) (\($0.names.count))" }.joined(separator: ", "))
        }
        func name(_ heading: String, _ objects: [ObjectSummary]) {
            if !objects.isEmpty { lines.append("\(heading): " + objects.map(\.title).joined(separator: ", ")) }
        }
        count("Already in the cluster, and not changed", omitted(.exists))
        name("Created during the restore, and not changed", planned.filter { raced.contains($0.key) })
        count("Left to their controllers", omitted(.derived))
        count("Left out", omitted(.event))
        name("Left out, because they were being deleted", omitted(.wasBeingDeleted))
        name("Left out, because their owner has been replaced", omitted(.ownerWasReplaced))
        lines.append(
            "Not restored: data in volumes, and cluster-wide objects such as PersistentVolumes, CRDs and ClusterRoleBindings")
        lines += lostVolumes.map { "\($0.title) is bound to PersistentVolume \($0.volume ?? ""), which no longer exists" }
        return lines
            + plan.omitted.compactMap { object, reason in
                obstacle(reason, to: object).map { "Cannot restore \(object.title): \($0)" }
            }
    }

    private func obstacle(_ reason: NamespacePlan.Omission, to object: ObjectSummary) -> String? {
        switch reason {
        case .undefinedResource:
            let key = GoText.quoted(prefix + Array((object.key.definitionPath ?? "").utf8))
            return "its CRD no longer exists; install it, or restore it with --exact-key \(key)"
        case .addressInUse(let address, let holder):
            return
                "its \(address) now belongs to Service \(holder.namespace)/\(holder.name); delete that, or create this Service anew"
        case .ownerIsBlocked: return "its owner cannot be restored"
        case .exists, .event, .derived, .wasBeingDeleted, .ownerWasReplaced: return nil
        }
    }

    /// In the order in which the kinds first appear.
    private static func byKind(_ objects: [ObjectSummary]) -> [(kind: String, names: [String])] {
        let names = Dictionary(grouping: objects, by: \.kind)
        var seen: Set<String> = []
        return objects.map(\.kind).filter { seen.insert($0).inserted }.map { ($0, names[$0, default: []].map(\.key.name)) }
    }
}
