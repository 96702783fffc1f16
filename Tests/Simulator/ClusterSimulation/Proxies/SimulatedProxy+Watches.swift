import Balancing
import Forwarding

extension SimulatedProxy: WatchLoopHost {
    func openStream(for watch: SharedWatch, at id: EndpointID) -> (any SideStream)? {
        let tenant = watch.credentials.fields.first?.value.first ?? 0
        let stream = openStream(at: id, SimulatedMetadata(tenant: tenant))
        stream?.receiver = { event in
            switch event {
            case .bytes(let bytes): bytes.withUnsafeBytes(watch.fromMember)
            case .left(let reason): watch.endpointLeft(reason)
            default: watch.end()
            }
        }
        return stream
    }

    func count(sharedWatches: Int, coalescedWatchers: Int, fallbacks: Int) {
        if coalescedWatchers > 0 { count(\.coalescedWatchers) }
        if fallbacks > 0 { count(\.fallbacks) }
    }

    func countRebalance() { count(\.handovers) }
}
