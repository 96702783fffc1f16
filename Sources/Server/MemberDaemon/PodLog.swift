import Pods
import Records
import Telemetry

extension Log {
    /// Logs the notices among a pod's effects.
    func note(_ effects: [PodEffect]) {
        for case .log(let notice) in effects {
            switch notice {
            case .bootstrapping: info("bootstrapping a cluster, because all volumes are empty")
            case .restoring: info("starting a cluster from the restored data, because all volumes are empty")
            case .joining: info("joining the cluster")
            case .waiting(let reason): warn("the pod is waiting", ["reason": .string(reason)])
            case .sizeChanged(let size): info("the size has changed", ["size": .int(size)])
            case .sizeUnreadable(let problem):
                error("cannot read the size; the number of members stays", ["error": .string(problem)])
            case .recordFailed(let problem):
                warn("cannot update the record that prevents a second bootstrap", ["error": .string(problem)])
            case .changed(let action, let member, let reason):
                info("finished \(action)", ["member-id": .id(member), "reason": .string(reason)])
            case .setAside(let data, let path):
                let reason: String =
                    data == .removed ? "the member was removed" : "it belongs to another cluster than the other pods'"
                warn("set the volume's data aside", ["reason": .string(reason), "path": .string(path)])
            }
        }
    }
}
