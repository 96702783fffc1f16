import ClusterAccess

/// Keys that were deleted together: in one revision, or in many that follow each other closely.
struct Deletion {
    private(set) var span: HistorySpan
    private(set) var count: Int = 0
    /// The longest prefix of all its keys.
    private(set) var prefix: [UInt8]
    /// Keys that were written after the deletion began. A restore returns their earlier values.
    private(set) var rewrittenKeys = KeySample()
    private(set) var leased: Int = 0

    /// In seconds. A longer pause ends a deletion.
    static let longestPause: Int64 = 30

    init(_ keys: [DeletedKey], _ span: HistorySpan) {
        (self.span, prefix) = (span, keys.first?.key ?? [])
        add(keys, span)
    }

    mutating func add(_ keys: [DeletedKey], _ next: HistorySpan) {
        (span.lastRevision, span.latest) = (next.lastRevision, next.latest)
        count += keys.count
        for deleted in keys {
            prefix.removeLast(prefix.count - sharedLength(with: deleted.key))
            if deleted.version.modified > span.before.revision { rewrittenKeys.add(deleted.key) }
            if deleted.version.isLeased { leased += 1 }
        }
    }

    func sharedLength(with key: [UInt8]) -> Int {
        var length: Int = 0
        while length < prefix.count, length < key.count, prefix[length] == key[length] { length += 1 }
        return length
    }

    func mayContinue(at next: HistorySpan) -> Bool {
        !span.isInferred && !next.isInferred && span.before.timeline == next.before.timeline
            && next.earliest - span.latest <= Self.longestPause
    }
}

/// Groups deleted keys into deletions, and keeps the largest ones. docs/design/restores.md has the rules.
struct DeletionFinder {
    struct Candidate {
        fileprivate(set) var deletion: Deletion
        fileprivate let number: Int
        /// The most keys that one of its revisions deleted.
        fileprivate var largestStep: Int = 0
        /// The revision that created its oldest key.
        fileprivate var oldestKey: Int64 = .max
        /// Hashes of a sample of its keys that have not been created again.
        fileprivate var absent: Set<Int> = []

        var isRecreated: Bool { absent.isEmpty }
        /// Daily and weekly backups outlive the change files, and differ by all routine deletions between them.
        fileprivate var isInLongGap: Bool {
            deletion.span.isInferred && deletion.span.latest - deletion.span.earliest > 12 * 3_600
        }
        fileprivate var rank: (Int, Int) { (deletion.count, number) }

        fileprivate mutating func sample(_ keys: [DeletedKey]) {
            largestStep = max(largestStep, keys.count)
            oldestKey = keys.reduce(oldestKey) { min($0, $1.version.created) }
            absent.formUnion(keys.prefix(DeletionFinder.sampleSize - absent.count).map(\.key.hashValue))
        }

        /// A routine deletion just before a large one must not move the recovery point back.
        fileprivate func accepts(_ keys: [DeletedKey]) -> Bool {
            (keys.count == 1) == (largestStep == 1) && keys.count <= largestStep * 10
                && keys.allSatisfy { $0.version.created <= deletion.span.before.revision }
        }
    }

    private var open: [Candidate] = []
    private var closed: [Candidate] = []
    private(set) var total: Int = 0

    /// For each list.
    private static let mostCandidates: Int = 16
    private static let sampleSize: Int = 10_000

    mutating func add(_ keys: [DeletedKey], _ span: HistorySpan) {
        guard let first = keys.first?.key else { return }
        while let ended = open.firstIndex(where: { !$0.deletion.mayContinue(at: span) }) { close(ended) }
        let matches: [(Int, Int, index: Int)] = open.indices.filter { open[$0].accepts(keys) }.map {
            (open[$0].deletion.count, open[$0].deletion.sharedLength(with: first), $0)
        }
        if let index = matches.max(by: { $0 < $1 })?.index {
            open[index].deletion.add(keys, span)
            return open[index].sample(keys)
        }
        // Not the smallest: a busy queue would end every slow deletion after its first key.
        if open.count == Self.mostCandidates, let youngest = open.indices.max(by: { open[$0].oldestKey < open[$1].oldestKey }) {
            close(youngest)
        }
        total += 1
        open.append(Candidate(deletion: Deletion(keys, span), number: total))
        open[open.count - 1].sample(keys)
    }

    mutating func noteCreation(of key: [UInt8]) {
        let hash: Int = key.hashValue
        for index in open.indices { open[index].absent.remove(hash) }
        for index in closed.indices { closed[index].absent.remove(hash) }
    }

    /// In ascending order of size, except that the largest one whose keys are still missing comes last.
    func largest(_ count: Int) -> [Candidate] {
        var all: [Candidate] = (closed + open).sorted { $0.rank < $1.rank }
        let likeliest: Int? = all.lastIndex { !$0.isRecreated && !$0.isInLongGap } ?? all.lastIndex { !$0.isRecreated }
        if let likeliest { all.append(all.remove(at: likeliest)) }
        return all.suffix(count)
    }

    private mutating func close(_ index: Int) {
        closed.append(open.remove(at: index))
        if closed.count > Self.mostCandidates, let smallest = closed.indices.min(by: { closed[$0].rank < closed[$1].rank }) {
            closed.remove(at: smallest)
        }
    }
}
