import Configuration
import Host

/// Estimates when history will fill the quota, if no compaction is expected to prevent it.
struct HistoryForecast {
    struct Sample {
        var time: Instant
        var revision: Int64
        var compactRevision: Int64
        var keyCount: Int
        var bytesInUse: Int64
    }

    /// One sample is kept per 10 seconds, for an hour. A shorter period gives no rate.
    private static let spacing: Instant.Span = .seconds(10)
    private static let window: Instant.Span = .seconds(3_600)
    /// Growth within this many samples is a burst. One burst alone counts only if it takes a twentieth of the free space.
    private static let burstSamples: Int = 3
    private static let largeBurstDivisor: Int64 = 20
    /// Growth counts if it would fill the quota within 30 days when repeated every hour.
    private static let horizonHours: Int64 = 30 * 24
    /// The bounds of ``patience``: kube-apiserver compacts every 5 minutes, and a cron job perhaps daily.
    private static let leastPatience: Instant.Span = .seconds(15 * 60)
    private static let mostPatience: Instant.Span = .seconds(48 * 3_600)
    /// etcd's intervals between automatic compactions, in seconds.
    private static let longestPeriodicInterval: Double = 3_600
    private static let revisionInterval: Double = 300

    private let automatic: AutoCompaction?
    private var samples: [Sample] = []
    private var started: Instant?
    private var lastCompaction: Instant?
    /// The time of the last compaction, or of the first sample.
    private var quietSince: Instant?
    /// How long to wait for the next compaction of a store that has been compacted before.
    private var patience: Instant.Span = Self.leastPatience

    init(automatic: AutoCompaction?) { self.automatic = automatic }

    /// The seconds until `freeBytes` are used up at the fastest rate within the last hour, at least 1. Nil if there is nothing to
    /// warn of.
    mutating func update(_ now: Sample, freeBytes: Int64) -> Int64? {
        if let last = samples.last, last.compactRevision != now.compactRevision {
            if let lastCompaction {
                let interval: Instant.Span = min(now.time - lastCompaction, Self.mostPatience)
                patience = min(max(Instant.Span(nanoseconds: 2 * interval.nanoseconds), Self.leastPatience), Self.mostPatience)
            }
            (samples, lastCompaction, quietSince) = ([], now.time, now.time)
        }
        let since: Instant = quietSince ?? now.time
        (quietSince, started) = (since, started ?? now.time)
        samples.removeAll { now.time - $0.time > Self.window }
        if samples.last.map({ now.time - $0.time >= Self.spacing }) ?? true { samples.append(now) }

        var least: Int64?
        var burst: Int64 = 0
        for (index, old) in samples.enumerated().reversed() {
            let end: Sample = index + Self.burstSamples < samples.count ? samples[index + Self.burstSamples] : now
            burst = max(burst, end.bytesInUse - old.bytesInUse)
            guard let left = Self.secondsLeft(from: old, to: now, burst: burst, freeBytes: max(0, freeBytes)) else { continue }
            let rate: Double = Double(now.revision - old.revision) / (now.time - old.time).seconds
            if Double(left) < secondsOfGrowth(now, quiet: now.time - since, revisionsPerSecond: rate) {
                least = min(least ?? left, left)
            }
        }
        return least
    }

    /// - Parameter burst: the largest growth within ``burstSamples`` samples of the period.
    private static func secondsLeft(from old: Sample, to now: Sample, burst: Int64, freeBytes: Int64) -> Int64? {
        let growth: Int64 = now.bytesInUse - old.bytesInUse
        let revisions: Int64 = now.revision - old.revision
        // Compaction would not help if most revisions add a key.
        let isHistory: Bool = revisions > 0 && 2 * Int64(now.keyCount - old.keyCount) < revisions
        let matters: Bool = growth - burst > freeBytes / horizonHours || growth > freeBytes / largeBurstDivisor
        guard isHistory, matters, now.time - old.time >= spacing else { return nil }
        return max(1, Int64(Double(freeBytes) * (now.time - old.time).seconds / Double(growth)))
    }

    /// How long history is expected to grow before compactions keep up with it.
    /// - Parameter quiet: the time since the last compaction, or since the first sample.
    private func secondsOfGrowth(_ now: Sample, quiet: Instant.Span, revisionsPerSecond rate: Double) -> Double {
        let wasCompacted: Bool = now.compactRevision > 0
        let kept: Double = Double(now.revision - max(0, now.compactRevision))
        let seconds: Double
        let mayClientCompact: Bool
        switch automatic {
        case nil: return wasCompacted && quiet < patience ? 0 : .infinity
        case .periodic(let configured):
            // A compaction may be late by a tenth of its interval, and the first one waits for the whole retention.
            let retention: Double = Instant.Span(configured).seconds
            let interval: Double = 1.1 * min(retention, Self.longestPeriodicInterval)
            let untilFirst: Double = retention - (now.time - (started ?? now.time)).seconds
            seconds = max(untilFirst, interval - quiet.seconds, retention + interval - kept / rate)
            mayClientCompact = interval > Self.leastPatience.seconds
        case .revisions(let retention):
            seconds = Self.revisionInterval + max(-quiet.seconds, (Double(retention) - kept) / rate)
            mayClientCompact = kept < Double(retention)
        }
        // A client may compact long before the retention would.
        let waits: Bool = wasCompacted && mayClientCompact && quiet < Self.leastPatience
        return waits ? min(seconds, Self.leastPatience.seconds - quiet.seconds) : seconds
    }
}
