import Host

/// The keys along a path that a user's roles cover. The proxy cannot read roles, so it narrows this until members allow a request.
struct V2Access: Equatable {
    static let full: V2Access = V2Access(firstStep: 0, isFileOnly: false)

    /// Step 0 is the root. Each level below it has two steps: its name as a file, and as a directory.
    private let firstStep: Int
    /// The role names one key, which leaves out the file's attributes.
    let isFileOnly: Bool

    /// The outermost level that is covered.
    var depth: Int { (firstStep + 1) / 2 }

    func covers(_ part: V2Layout.Part, atDepth depth: Int) -> Bool {
        let step: Int = part == .value ? 2 * depth - 1 : 2 * depth
        return isFileOnly ? step == firstStep : step >= firstStep
    }

    /// What to try after a denial; nil if nothing is left.
    func narrowed(to path: V2Path) -> V2Access? {
        guard !isFileOnly, path.depth > 0 else { return nil }
        return firstStep < 2 * path.depth
            ? V2Access(firstStep: firstStep + 1, isFileOnly: false) : V2Access(firstStep: 2 * path.depth - 1, isFileOnly: true)
    }
}

/// What a user could recently read, which spares most lookups their denied attempts.
struct V2Restrictions {
    /// Beyond this, the oldest entry is dropped.
    private static let capacity: Int = 16
    /// A new permission causes no error that would reveal it.
    private static let lifetime: Instant.Span = .seconds(60)

    private var entries: [(pathHash: Int, access: V2Access, end: Instant)] = []

    func access(to path: V2Path, now: Instant) -> V2Access {
        entries.last { now < $0.end && Self.applies($0.access, $0.pathHash, to: path) }?.access ?? .full
    }

    mutating func set(_ access: V2Access, for path: V2Path, now: Instant) {
        entries.removeAll { Self.applies($0.access, $0.pathHash, to: path) }
        guard access != .full else { return }
        entries =
            entries.suffix(Self.capacity - 1) + [(path.ancestor(atDepth: access.depth).hashValue, access, now + Self.lifetime)]
    }

    private static func applies(_ access: V2Access, _ pathHash: Int, to path: V2Path) -> Bool {
        (access.isFileOnly ? path : path.ancestor(atDepth: access.depth)).hashValue == pathHash
    }
}
