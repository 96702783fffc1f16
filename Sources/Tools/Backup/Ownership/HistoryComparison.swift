import EtcdClient

/// Compares stored histories with a cluster's data during one operation, each only once, because a member may read its whole database.
final class HistoryComparison {
    let client: ClusterClient
    private var results: [(mark: HistoryMark, evidence: HistoryMark.Evidence)] = []

    init(_ client: ClusterClient) { self.client = client }

    func evidence(of mark: HistoryMark) -> HistoryMark.Evidence {
        if let known = results.first(where: { $0.mark == mark }) { return known.evidence }
        let evidence: HistoryMark.Evidence = (try? mark.compare(with: client)) ?? .unknown
        results.append((mark, evidence))
        return evidence
    }
}
