/// The files that a restore of the newest state needs. The service compares them with a listing now and then.
struct BackupInventory: Equatable {
    let full: BackupManifest
    /// Changes are stored up to here.
    let revision: Int64

    /// One request lists this many objects of a bucket.
    private static let namesPerRequest: Int = 1_000
    private static let longestPause: Int64 = 1_800

    /// What is missing; nil if nothing is.
    func loss(among names: [String]) -> String? {
        guard names.contains(full.manifestName), names.contains(full.fileName) else {
            return "the full backup \(full.id) was deleted"
        }
        let changes: [ClosedRange<Int64>] = names.compactMap(ChangeSegment.place).filter { $0.timeline == full.timeline }
            .map(\.1).sorted { $0.lowerBound < $1.lowerBound }
        let last: Int64 = BackupChain(changes, after: full.revision).last
        return last < revision ? "stored changes after revision \(last) were deleted" : nil
    }

    /// Seconds until the next listing. They grow with its length, so that the rate of requests does not.
    static func pause(afterListing count: Int, isBucket: Bool) -> Int64 {
        min(longestPause, (isBucket ? 30 : 5) * Int64(count / namesPerRequest + 1))
    }
}

/// Notices a full backup that was truncated or overwritten.
struct BackupSizeCheck {
    /// The ID of a backup with a wrong size, until one has the right size.
    private var suspect: String?

    /// If its replacement is wrong too, the destination may misreport sizes. More backups would not help then.
    mutating func problem(with full: BackupManifest, size: Int) -> String? {
        suspect = size == full.storedBytes ? nil : suspect ?? full.id
        return suspect == full.id ? "the full backup \(full.id) has \(size) bytes instead of \(full.storedBytes)" : nil
    }
}
