/// Collects the evidence that a peer's process has exited: since its last stream opened, every one of its URLs has refused a connection.
struct ExitDetector: Sendable {
    /// Reports are repeated during the quick redials, because a late message of the dead process makes raft drop its evidence. They are
    /// limited, so that a firewall's refusals do not cause pre-votes for ever.
    private static let reportsPerLoss: Int = 2 * LinkLimits.quickRedials.count

    private var refusing: Set<PeerURL> = []
    private var reportsLeft: Int = 0

    /// In either direction.
    mutating func streamOpened() {
        refusing.removeAll()
        reportsLeft = Self.reportsPerLoss
    }

    mutating func dialFailed(_ url: PeerURL, _ failure: PeerFailure) {
        if case .connectionRefused = failure { refusing.insert(url) } else { refusing.remove(url) }
    }

    /// Whether to report the peer as down. Call it only while no stream is up.
    mutating func takeReport(urls: [PeerURL]) -> Bool {
        guard reportsLeft > 0, !urls.isEmpty, urls.allSatisfy(refusing.contains) else { return false }
        reportsLeft -= 1
        return true
    }

    mutating func urlsChanged() { refusing.removeAll() }
}
