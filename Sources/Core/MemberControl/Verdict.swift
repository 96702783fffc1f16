/// What clients can do at a member. `quorate status`, systemd's status line and the console all show this. The best comes first.
public enum Verdict: String, CaseIterable, Comparable, Sendable {
    case readWrite = "read-write"
    case full
    case readOnly = "read-only"
    case staleReads = "stale-reads"
    case unavailable

    /// - Parameters:
    ///   - isServing: false while the member holds all calls back, or its own data is corrupt.
    ///   - reachesQuorum: it is a voter that has a leader and makes progress.
    ///   - alarms: by name. An alarm against one member applies to all.
    public init(isServing: Bool = true, reachesQuorum: Bool, alarms: [String]) {
        self =
            if !isServing { .unavailable } else if !reachesQuorum { .staleReads } else if alarms.contains("CORRUPT") {
                .readOnly
            } else if alarms.contains("NOSPACE") { .full } else { .readWrite }
    }

    public var text: String {
        switch self {
        case .readWrite: "clients can read and write"
        case .full: "clients can read and delete, but writes are refused"
        case .readOnly: "clients can read, but writes and deletes fail"
        case .staleReads: "clients can make only serializable reads"
        case .unavailable: "clients can neither read nor write"
        }
    }

    private var rank: Int { Self.allCases.firstIndex(of: self) ?? 0 }

    public static func < (left: Verdict, right: Verdict) -> Bool { left.rank < right.rank }
}
