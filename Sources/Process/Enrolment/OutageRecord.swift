import Bytes

/// A period in which a member did not run, or that its clock skipped. Times are in seconds since 1970.
public struct Outage: Equatable, Sendable {
    private static let longestGrace: Int64 = 7 * 86_400

    public let start: Int64
    public let end: Int64

    public init(start: Int64, end: Int64) { (self.start, self.end) = (start, end) }

    init?(_ json: JSON) {
        guard let start = json.time(of: "start"), let end = json.time(of: "end") else { return nil }
        self.init(start: start, end: end)
    }

    var json: JSON { JSON(["start": .string(String(start)), "end": .string(String(end))]) }

    /// An outage counts for as long after its end as it lasted, and for a week at most.
    func isRecent(at now: Int64) -> Bool { now >= end && now - end <= min(end - start, Self.longestGrace) }

    /// Whether a certificate expired during this outage, and may still be renewed.
    public func excuses(expiry: Int64, now: Int64) -> Bool { start <= expiry && expiry <= end && isRecent(at: now) }

    /// Whether the cluster was down when a certificate expired: the voters that may have run then are too few for a quorum.
    /// - Parameter voters: the known outages of each voter.
    public static func stoppedCluster(_ voters: [[Outage]], expiry: Int64, now: Int64) -> Bool {
        !voters.isEmpty && voters.count { !$0.contains { $0.excuses(expiry: expiry, now: now) } } <= voters.count / 2
    }
}

/// When this member ran, as kept in its `pki-dir`.
public struct OutageRecord: Equatable, Sendable {
    private static let mostOutages: Int = 16
    /// A clock that stays behind `runsUntil` for so long is taken to be right.
    private static let settlingSeconds: Int64 = 2 * 86_400

    /// The member may have run until this time. It does not follow at once a clock that is set back, which would fake an outage later.
    public private(set) var runsUntil: Int64
    public private(set) var outages: [Outage] = []
    /// The first reading of a clock that has been set back.
    private var behindSince: Int64?

    public init(runsUntil: Int64) { self.runsUntil = runsUntil }

    /// nil if the file is missing or unreadable.
    public init?(file: String) {
        guard let text = try? PrivateFile.read(file), let json = try? JSON(parsing: Array(text.utf8)),
            let time = json.time(of: "runsUntil")
        else { return nil }
        runsUntil = time
        behindSince = json.time(of: "behindSince")
        outages = (json["outages"]?.array ?? []).compactMap(Outage.init)
    }

    public func write(to file: String) throws {
        let json = JSON([
            "runsUntil": .string(String(runsUntil)), "behindSince": .string(behindSince.map { String($0) } ?? ""),
            "outages": .array(outages.map(\.json)),
        ])
        try PrivateFile.write(json.text() + "\n", to: file)
    }

    /// Notes that the member runs now, and may run for `seconds` more without another call.
    public mutating func advance(to now: Int64, seconds: Int64) {
        // The clock had jumped ahead, and is back where it was.
        if let jump = outages.first(where: { now < $0.end && now + seconds >= $0.start }) { runsUntil = jump.start }
        behindSince = now + seconds < runsUntil ? min(behindSince ?? now, now) : nil
        // A larger step is the correction of a clock that was behind, and proves nothing.
        if let since = behindSince, now - since > 2 * Self.settlingSeconds { behindSince = now }
        if let since = behindSince, now - since >= Self.settlingSeconds { (runsUntil, behindSince) = (now, nil) }
        if now > runsUntil { outages.append(Outage(start: runsUntil, end: now)) }
        outages = outages.filter { $0.end > now ? $0.end <= runsUntil : $0.isRecent(at: now) }
        outages = Array(outages.sorted { $0.end - $0.start > $1.end - $1.start }.prefix(Self.mostOutages))
        runsUntil = max(runsUntil, now + seconds)
    }
}

extension JSON {
    /// Bounded, so that differences cannot overflow.
    fileprivate func time(of name: String) -> Int64? { Int64(text(of: name)).flatMap { (0..<1 << 40).contains($0) ? $0 : nil } }
}
