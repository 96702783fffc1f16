import Testing

@testable import Backup

/// Which keys and which Kubernetes objects are restored.
@Suite struct PartialRestoreTests {
    @Test func overlappingSelectorsReadEachKeyOnce() throws {
        func bytes(_ words: String...) -> [[UInt8]] { words.map { Array($0.utf8) } }
        let selection = try KeySelection(prefixes: bytes("b/x", "b", "c/", "b"), keys: bytes("c", "b", "a", "c/d", "a", "ab"))
        #expect(selection.disjoint.map(\.bytes) == bytes("a", "ab", "b", "c", "c/"))
        #expect(selection.disjoint.map(\.isPrefix) == [false, false, true, false, true])
    }

    @Test(arguments: [
        ("namespaces/shop", true), ("pods/shop/a", true), ("services/specs/shop/a", true), ("a.io/widgets/shop/a", true),
        ("namespaces/shop-new", false), ("pods/shop-new/a", false), ("pods/other/shop", false), ("clusterroles/shop", false),
        ("a.io/shop/a", false), ("a.io/widgets/shop", false), ("second/pods/shop/a", false), ("services/shop/a", false),
    ])
    func keysOfANamespace(path: String, isInShop: Bool) {
        let key = KubernetesKey(path: path)
        #expect((key?.namespace == "shop") == isInShop && key?.path ?? path == path)
    }

    /// Its UID is its path.
    private func object(_ resource: String, _ name: String, owner: ObjectSummary? = nil, isEncrypted: Bool = false)
        -> ObjectSummary
    {
        let key = KubernetesKey(resource: resource, namespace: "shop", name: name)
        let owners = owner.map { [ObjectSummary.Owner(uid: $0.key.path, isController: true)] } ?? []
        return ObjectSummary(key: key, kind: resource, uid: isEncrypted ? nil : key.path, owners: owners)
    }

    private func order(_ plan: NamespacePlan) -> [String] { plan.groups.map { $0.map(\.key.name).joined(separator: "+") } }

    private func reasons(_ plan: NamespacePlan) -> [String: NamespacePlan.Omission] {
        Dictionary(uniqueKeysWithValues: plan.omitted.map { ($0.object.key.name, $0.reason) })
    }

    @Test func ownersComeFirstAndWorkloadsLast() {
        let (web, database) = (object("deployments", "web"), object("a.io/databases", "db"))
        let (replicas, set) = (object("replicasets", "web-1", owner: web), object("statefulsets", "set", owner: database))
        let pod = object("pods", "web-1-a", owner: replicas)
        let backup = [
            object("pods", "bare"), object("persistentvolumeclaims", "data", owner: set),
            object("secrets", "password", owner: database),
            object("secrets", "sealed", isEncrypted: true), web, replicas, pod, set, database, object("events", "event"),
            object("persistentvolumeclaims", "scratch", owner: pod), object("configmaps", "settings"),
            object("jobs", "migration", owner: database), object("serviceaccounts", "default"), object("namespaces", "shop"),
        ]
        let plan = NamespacePlan(backup, into: .init())
        #expect(order(plan) == ["shop", "default", "settings", "db+password", "sealed", "web", "set+data", "migration", "bare"])
        #expect(reasons(plan) == ["web-1": .derived, "web-1-a": .derived, "scratch": .derived, "event": .event])
    }

    @Test func encryptedPodsAreRecognizedByName() {
        let names = [("deployments", "web"), ("replicasets", "web-1"), ("pods", "web-1-a"), ("pods", "web-debug")]
        #expect(order(NamespacePlan(names.map { object($0, $1, isEncrypted: true) }, into: .init())) == ["web", "web-debug"])
    }

    @Test func theRestOfTheClusterIsRespected() {
        var (service, doomed) = (object(KubernetesKey.services, "front"), object("secrets", "doomed"))
        (service.addresses, doomed.isBeingDeleted) = (["node port 1"], true)
        let (kept, replaced, widget) = (
            object("deployments", "kept"), object("deployments", "replaced"), object("a.io/widgets", "widget")
        )
        var successor = replaced
        successor.uid = "another"
        let holder = KubernetesKey(resource: KubernetesKey.services, namespace: "other", name: "holder")
        let cluster = NamespacePlan.Cluster(
            objects: [kept.key: kept, replaced.key: successor], addresses: ["node port 1": holder],
            undefinedResources: ["a.io/widgets"])
        let dependents = [kept, replaced, widget].map { object("secrets", "of-" + $0.key.name, owner: $0) }
        let plan = NamespacePlan([service, doomed, kept, replaced, widget] + dependents, into: cluster)
        #expect(order(plan) == ["of-kept"])
        #expect(
            reasons(plan) == [
                "front": .addressInUse("node port 1", by: holder), "doomed": .wasBeingDeleted, "kept": .exists,
                "replaced": .exists,
                "widget": .undefinedResource, "of-replaced": .ownerWasReplaced, "of-widget": .ownerIsBlocked,
            ])
    }

    @Test func aCycleOfOwnersIsRestored() {
        let first = object("configmaps", "a", owner: object("configmaps", "b"))
        #expect(NamespacePlan([first, object("configmaps", "b", owner: first)], into: .init()).groups.joined().count == 2)
    }
}
