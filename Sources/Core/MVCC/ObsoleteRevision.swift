/// A change that no reader can reach any more. It takes 16 bytes, which is half of what trimming it from the index has freed.
struct ObsoleteRevision: Comparable, Sendable {
    private let main: Int64
    /// The key index holds no larger ones.
    private let sub: UInt32
    let isTombstone: Bool

    init(_ revision: Revision, isTombstone: Bool) {
        main = revision.main
        sub = UInt32(truncatingIfNeeded: revision.sub)
        self.isTombstone = isTombstone
    }

    var revision: Revision { Revision(main: main, sub: Int64(sub)) }

    static func < (left: Self, right: Self) -> Bool { left.revision < right.revision }
}
