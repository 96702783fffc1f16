/// Decides which objects of a namespace are restored, and in which order.
///
/// Controllers run meanwhile. They create what a restored workload lacks, and the garbage collector deletes an object whose owner
/// does not exist. So workloads come last, and an object that has an owner is written together with it.
struct NamespacePlan {
    /// What the running cluster has.
    struct Cluster {
        /// In the namespace.
        var objects: [KubernetesKey: ObjectSummary] = [:]
        /// The Services that hold cluster IPs and node ports, in any namespace.
        var addresses: [String: KubernetesKey] = [:]
        /// The resources whose definition is in the backup, but no longer in the cluster.
        var undefinedResources: Set<String> = []
    }

    enum Omission: Equatable {
        case exists
        case event
        /// A controller creates it again, or would delete it.
        case derived
        case wasBeingDeleted
        /// The garbage collector would delete it.
        case ownerWasReplaced
        case undefinedResource
        case addressInUse(String, by: KubernetesKey)
        /// Its owner is omitted for one of the last two reasons.
        case ownerIsBlocked

        /// Whether the namespace stays incomplete until the operator acts.
        var isObstacle: Bool { ![.exists, .event, .derived, .wasBeingDeleted, .ownerWasReplaced].contains(self) }
    }

    /// In the order of writing. The objects of one group belong in one transaction.
    private(set) var groups: [[ObjectSummary]] = []
    private(set) var omitted: [(object: ObjectSummary, reason: Omission)] = []

    private let cluster: Cluster
    private let objects: [KubernetesKey: ObjectSummary]
    private let byUID: [String: ObjectSummary]

    /// By resource, the built-in controllers that create its objects.
    private static let creators: [String: [String]] = [
        "pods": ["replicasets", "statefulsets", "daemonsets", "controllers", "jobs"], "replicasets": ["deployments"],
        "controllerrevisions": ["statefulsets", "daemonsets"], "jobs": ["cronjobs"],
        "endpointslices": [KubernetesKey.services, KubernetesKey.endpoints],
    ]
    private static let workloads = Set([
        "deployments", "replicasets", "statefulsets", "daemonsets", "controllers", "cronjobs", "jobs", "pods",
    ])
    /// Longer chains of owners are cut off, and so are cycles.
    private static let deepestOwner = 8

    init(_ backup: [ObjectSummary], into cluster: Cluster) {
        self.cluster = cluster
        objects = Dictionary(backup.map { ($0.key, $0) }) { first, _ in first }
        byUID = Dictionary(backup.compactMap { object in object.uid.map { ($0, object) } }) { first, _ in first }
        var reasons: [KubernetesKey: Omission] = [:]
        for object in backup { reasons[object.key] = ownOmission(object) }
        for _ in 0..<Self.deepestOwner {
            for object in backup where reasons[object.key] == nil { reasons[object.key] = omission(byOwnersOf: object, reasons) }
        }
        omitted = backup.compactMap { object in reasons[object.key].map { (object, $0) } }
        arrange(backup.filter { reasons[$0.key] == nil })
    }

    // MARK: What is restored

    private func ownOmission(_ object: ObjectSummary) -> Omission? {
        if object.key.resource == "events" { return .event }
        if isDerived(object) { return .derived }
        if cluster.objects[object.key] != nil { return .exists }
        if object.isBeingDeleted { return .wasBeingDeleted }
        if cluster.undefinedResources.contains(object.key.resource) { return .undefinedResource }
        return object.addresses.lazy.compactMap { address in cluster.addresses[address].map { .addressInUse(address, by: $0) } }
            .first
    }

    private func isDerived(_ object: ObjectSummary) -> Bool {
        let key = object.key
        func sibling(_ resource: String, _ name: some StringProtocol) -> ObjectSummary? {
            objects[KubernetesKey(resource: resource, namespace: key.namespace, name: String(name))]
        }
        if key.resource == "configmaps" { return key.name == "kube-root-ca.crt" }
        if key.resource == KubernetesKey.endpoints { return sibling(KubernetesKey.services, key.name)?.hasSelector == true }
        guard let creators = Self.creators[key.resource] else { return false }
        guard !object.isOpaque else {
            // Controllers name what they create after its owner.
            guard let dash = key.name.lastIndex(of: "-") else { return false }
            return creators.contains { sibling($0, key.name[..<dash]) != nil }
        }
        guard let controller = object.owners.first(where: \.isController) else { return false }
        // Other objects of an operator may hold state: a Job's completion, for example, keeps it from running again.
        return key.resource == "pods" || byUID[controller.uid].map { creators.contains($0.key.resource) } == true
    }

    /// The garbage collector keeps an object while any of its owners exists. An unknown owner may be cluster-wide.
    private func omission(byOwnersOf object: ObjectSummary, _ reasons: [KubernetesKey: Omission]) -> Omission? {
        var found: Omission?
        for reference in object.owners {
            guard let owner = byUID[reference.uid], let reason = reasons[owner.key] else { return nil }
            if let current = cluster.objects[owner.key], current.isOpaque || current.uid == owner.uid { return nil }
            found = reason.isObstacle ? .ownerIsBlocked : found ?? (reason == .exists ? .ownerWasReplaced : reason)
        }
        return found
    }

    // MARK: In which order

    private static func phase(_ object: ObjectSummary) -> Int {
        let key = object.key
        if key.resource == KubernetesKey.namespaces { return 0 }
        // Before a controller creates an empty `default`, and before the Secrets that hold their tokens.
        if key.resource == "serviceaccounts" { return key.name == "default" ? 1 : 2 }
        if workloads.contains(key.resource) { return key.resource == "pods" ? 8 : 7 }
        if key.group != nil { return 5 }
        // An encrypted Secret may have any of the others as its owner.
        return object.isOpaque ? 6 : key.resource == KubernetesKey.services ? 4 : 3
    }

    /// Each object follows its last owner directly, unless its own phase is later.
    private mutating func arrange(_ restored: [ObjectSummary]) {
        let keys = Set(restored.map(\.key))
        var positions = Dictionary(restored.enumerated().map { ($1.key, [Self.phase($1), $0]) }) { first, _ in first }
        for _ in 0..<Self.deepestOwner {
            for (index, object) in restored.enumerated() {
                let owners = object.owners.compactMap { byUID[$0.uid]?.key }.filter(keys.contains).compactMap { positions[$0] }
                guard let last = owners.max(by: { $0.lexicographicallyPrecedes($1) }), last[0] >= Self.phase(object) else {
                    continue
                }
                positions[object.key] = last.prefix(Self.deepestOwner) + [index]
            }
        }
        let placed = restored.map { (object: $0, position: positions[$0.key] ?? []) }
        var group: ArraySlice<Int>?
        for (object, position) in placed.sorted(by: { $0.position.lexicographicallyPrecedes($1.position) }) {
            if position.prefix(2) != group { groups.append([]) }
            group = position.prefix(2)
            groups[groups.count - 1].append(object)
        }
    }
}
