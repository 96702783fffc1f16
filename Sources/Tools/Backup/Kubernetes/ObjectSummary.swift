import Bytes
import ClusterAccess

/// What a restore needs to know of a stored Kubernetes object. Of an encrypted one, only the key is known.
struct ObjectSummary {
    struct Owner: Equatable {
        var uid: String
        var isController = false
    }

    let key: KubernetesKey
    var kind: String
    /// nil if the object is encrypted, or in an unknown encoding.
    var uid: String?
    var owners: [Owner] = []
    var isBeingDeleted = false
    /// Of a Service: whether Kubernetes maintains its endpoints.
    var hasSelector = false
    /// Of a Service: its cluster IPs and node ports, which are unique in a cluster.
    var addresses: [String] = []
    /// Of a PersistentVolumeClaim: the PersistentVolume that it is bound to.
    var volume: String?

    var isOpaque: Bool { uid == nil }
    var title: String { "\(kind) \(key.name)" }
}

extension ObjectSummary {
    /// Those that are commonly encrypted. Others are then named by their resource.
    private static let kinds = ["secrets": "Secret", "configmaps": "ConfigMap", "namespaces": "Namespace", "events": "Event"]

    init(_ key: KubernetesKey, value: [UInt8]) {
        self.init(key: key, kind: Self.kinds[key.resource] ?? key.resource)
        if let object = KubernetesObject(value) {
            read(object)
        } else if let json = try? JSON(parsing: value) {
            read(json)
        }
    }

    /// The numbers are those of the fields in Kubernetes' `generated.proto` files.
    private mutating func read(_ object: KubernetesObject) {
        guard let metadata = object.fields.message(1) else { return }
        kind = object.json["kind"]?.string ?? kind
        uid = metadata.text(5) ?? ""
        isBeingDeleted = metadata.message(9) != nil
        owners = metadata.messages(13).map { Owner(uid: $0.text(4) ?? "", isController: $0.number(6) == 1) }
        if key.resource == "persistentvolumeclaims" { volume = object.fields.message(2)?.text(3) }
        guard key.resource == KubernetesKey.services, let spec = object.fields.message(2) else { return }
        hasSelector = spec.message(2) != nil
        note(
            clusterIPs: spec.texts(3) + spec.texts(18),
            nodePorts: spec.messages(1).compactMap { $0.number(5) } + [spec.number(12) ?? 0])
    }

    private mutating func read(_ json: JSON) {
        guard let metadata = json["metadata"] else { return }
        kind = json["kind"]?.string ?? kind
        uid = metadata["uid"]?.string ?? ""
        isBeingDeleted = metadata["deletionTimestamp"]?.string != nil
        owners = (metadata["ownerReferences"]?.array ?? []).map {
            Owner(uid: $0["uid"]?.string ?? "", isController: $0["controller"]?.bool == true)
        }
        if key.resource == "persistentvolumeclaims" { volume = json["spec"]?["volumeName"]?.string }
        guard key.resource == KubernetesKey.services, let spec = json["spec"] else { return }
        hasSelector = spec["selector"]?.object != nil
        note(
            clusterIPs: ([spec["clusterIP"]] + (spec["clusterIPs"]?.array ?? [])).compactMap { $0?.string },
            nodePorts: ((spec["ports"]?.array ?? []).map { $0["nodePort"] } + [spec["healthCheckNodePort"]]).compactMap {
                $0?.uint64
            })
    }

    private mutating func note(clusterIPs: [String], nodePorts: [UInt64]) {
        addresses =
            clusterIPs.filter { $0 != "None" }.map { "cluster IP \($0)" } + nodePorts.filter { $0 != 0 }.map { "node port \($0)" }
    }
}
