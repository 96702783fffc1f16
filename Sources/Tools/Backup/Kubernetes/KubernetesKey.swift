/// Where kube-apiserver stores a namespaced object, below its `--etcd-prefix`. It can be told from the key alone, so also for
/// encrypted objects.
struct KubernetesKey: Hashable {
    /// `deployments`, `services/specs`, or for a custom resource `example.com/widgets`.
    let resource: String
    let namespace: String
    let name: String

    /// Has a dot in it. The keys of built-in resources have no group.
    var group: String? { resource.split(separator: "/").first.flatMap { $0.contains(".") ? String($0) : nil } }

    /// The key of a custom resource's definition, below the prefix.
    var definitionPath: String? {
        guard let group, let plural = resource.split(separator: "/").last else { return nil }
        return Self.definitions + "\(plural).\(group)"
    }

    static let definitions = "apiextensions.k8s.io/customresourcedefinitions/"
    static let services = "services/specs"
    static let endpoints = "services/endpoints"
    static let namespaces = "namespaces"
}

extension KubernetesKey {
    /// nil for a cluster-wide object, except that a Namespace counts as being in itself.
    /// - Parameter path: the key without the prefix and its slash.
    init?(path: String) {
        let parts = path.split(separator: "/", omittingEmptySubsequences: false).map(String.init)
        if parts.count == 2, parts[0] == Self.namespaces {
            self.init(resource: parts[0], namespace: parts[1], name: parts[1])
            return
        }
        guard parts.count >= 3 else { return nil }
        // `GROUP/PLURAL/NAME` is cluster-wide. An aggregated API server may put more before the group.
        guard parts[0].contains(".") ? parts.count >= 4 : parts.count == (parts[0] == "services" ? 4 : 3) else { return nil }
        self.init(
            resource: parts.dropLast(2).joined(separator: "/"), namespace: parts[parts.count - 2], name: parts[parts.count - 1])
    }

    var path: String { resource == Self.namespaces ? "\(resource)/\(name)" : "\(resource)/\(namespace)/\(name)" }
}
