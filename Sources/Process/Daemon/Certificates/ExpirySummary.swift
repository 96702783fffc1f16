/// The expiry of a daemon's certificates at one moment, for status lines.
public struct ExpirySummary: Equatable, Sendable {
    public struct Entry: Equatable, Sendable {
        public let use: String
        /// In Unix seconds.
        public let notAfter: Int64

        public init(use: String, notAfter: Int64) {
            self.use = use
            self.notAfter = notAfter
        }

        /// A certificate that expires with its issuer cannot be renewed, so the issuer is reported first.
        fileprivate var rank: Int { use.hasSuffix("-ca") ? 0 : use.hasSuffix("-chain") ? 1 : 2 }
        fileprivate var title: String { rank == 0 ? use.dropLast(3) + " CA" : use + " certificate" }
    }

    /// The earliest first.
    private let entries: [Entry]
    private let now: Int64

    /// - Parameter now: In Unix seconds.
    public init(_ entries: [Entry], now: Int64) {
        self.entries = entries.sorted { ($0.notAfter, $0.rank, $0.use) < ($1.notAfter, $1.rank, $1.use) }
        self.now = now
    }

    public var hasExpired: Bool { !expiredUses.isEmpty }

    /// One line per certificate.
    public var lines: [String] { entries.map { "\($0.title) \(Self.text(notAfter: $0.notAfter, now: now))" } }

    /// Puts the expired certificates in front of `status`, or else appends the one that expires first.
    public func added(to status: String) -> String {
        if hasExpired { return "CERTIFICATE EXPIRED (\(expiredUses.joined(separator: ", "))), \(status)" }
        return lines.first.map { "\(status), \($0)" } ?? status
    }

    private var expiredUses: [String] { entries.filter { $0.notAfter <= now }.map(\.use) }

    /// "expires in 12 days" or "EXPIRED 3 h ago".
    public static func text(notAfter: Int64, now: Int64) -> String {
        // The date may come from another process, so the difference may not fit into an Int64.
        let seconds = UInt64(truncatingIfNeeded: max(notAfter, now) &- min(notAfter, now))
        let span =
            switch seconds {
            case ..<120: "\(seconds) s"
            case ..<7_200: "\(seconds / 60) min"
            case ..<172_800: "\(seconds / 3_600) h"
            default: "\(seconds / 86_400) days"
            }
        return notAfter > now ? "expires in \(span)" : "EXPIRED \(span) ago"
    }
}

extension StatusLine {
    public func adding(_ certificates: ExpirySummary) -> StatusLine {
        var line: StatusLine = self
        line.state = certificates.added(to: state)
        return line
    }
}
