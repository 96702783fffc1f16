import TLS

/// The certificates that clients have presented, and which of them are about to expire. Times are Unix seconds.
struct ClientCertificates: Sendable {
    struct Presented: Hashable, Sendable {
        let name: String
        let host: String
        let dates: CertificateDates
    }

    /// Further certificates are not followed until others have been forgotten.
    private static let capacity: Int = 20_000
    private static let mostReported: Int = 100
    /// Covers a client that connects once a day.
    private static let longestMemory: Int64 = 25 * 3_600

    private var seen: [Presented: (connections: Int, last: Int64)] = [:]

    /// Returns whether ``closed(_:now:)`` must follow.
    mutating func opened(_ certificate: Presented, now: Int64) -> Bool {
        guard seen[certificate] != nil || seen.count < Self.capacity else { return false }
        seen[certificate] = ((seen[certificate]?.connections ?? 0) + 1, now)
        return true
    }

    mutating func closed(_ certificate: Presented, now: Int64) {
        if let use = seen[certificate] { seen[certificate] = (use.connections - 1, now) }
    }

    /// The first to expire of each name, the earliest first. Also forgets those that are no longer in use.
    mutating func expiring(now: Int64) -> [Presented] {
        var newest: [[String]: Int64] = [:]
        for certificate in seen.keys {
            for holder in [[certificate.name], [certificate.name, certificate.host]] {
                newest[holder] = max(newest[holder] ?? .min, certificate.dates.notAfter)
            }
        }
        seen = seen.filter { certificate, use in
            let memory: Int64 = min(Self.longestMemory, (certificate.dates.notAfter - certificate.dates.notBefore) / 3)
            return use.connections > 0 || (now - use.last <= memory && newest[[certificate.name]] == certificate.dates.notAfter)
        }
        // A host that has presented a newer certificate will use that one when it reconnects.
        let due: [Presented] = seen.keys.filter {
            now >= ExpiryWarnings.firstWarning($0.dates) && newest[[$0.name, $0.host]] == $0.dates.notAfter
        }
        var names: Set<String> = []
        let sorted: [Presented] = due.sorted { ($0.dates.notAfter, $0.name, $0.host) < ($1.dates.notAfter, $1.name, $1.host) }
        return Array(sorted.filter { names.insert($0.name).inserted }.prefix(Self.mostReported))
    }
}
