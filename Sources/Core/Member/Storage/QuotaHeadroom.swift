import Host

/// Tells when a page file has stayed well below its quota for long enough to lift a NOSPACE alarm.
struct QuotaHeadroom {
    static let fraction = 0.9
    static let patience = Instant.Span.seconds(30)

    private var since: Instant?
    private(set) var nextWake: Instant?

    static func exists(size: Int64, quota: Int64) -> Bool { Double(size) < Double(quota) * fraction }

    mutating func isBelow(size: Int64, quota: Int64, now: Instant) -> Bool {
        guard Self.exists(size: size, quota: quota) else {
            since = nil
            nextWake = nil
            return false
        }
        let began = since ?? now
        since = began
        let isPatient = now - began >= QuotaHeadroom.patience
        // Once it is due, whatever becomes of the proposal wakes the member by itself.
        nextWake = isPatient ? nil : began + QuotaHeadroom.patience
        return isPatient
    }

    mutating func reset() {
        since = nil
        nextWake = nil
    }
}
