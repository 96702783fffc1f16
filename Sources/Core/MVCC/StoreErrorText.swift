extension StoreError: CustomStringConvertible {
    public var description: String {
        switch self {
        case .compacted: "the revision has been compacted"
        case .futureRevision: "the revision is a future revision"
        case .notCached: "the value is not in the page cache"
        case .corrupt(let reason): reason
        }
    }
}
