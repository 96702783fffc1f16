import EtcdAPI

/// The selected keys that exist at one revision. A stored deletion has only the key, so its lease and age come from here.
struct TrackedKeys {
    struct Version: Equatable {
        var created: Int64 = 0
        var modified: Int64 = 0
        var isLeased: Bool = false
    }

    private(set) var versions: [[UInt8]: Version] = [:]
    /// False once a key did not fit. Such a key is treated as old and without a lease.
    private(set) var isComplete: Bool = true
    private var freeBytes: Int

    static let defaultLimit: Int = 128 << 20
    private static let entryOverhead: Int = 128

    init(limit: Int) { freeBytes = limit }

    mutating func put(_ pair: KeyValue) {
        if versions[pair.key] == nil {
            guard pair.key.count + Self.entryOverhead <= freeBytes else {
                isComplete = false
                return
            }
            freeBytes -= pair.key.count + Self.entryOverhead
        }
        versions[pair.key] = Version(created: pair.createRevision, modified: pair.modRevision, isLeased: pair.lease != 0)
    }

    @discardableResult
    mutating func remove(_ key: [UInt8]) -> DeletedKey {
        let version: Version? = versions.removeValue(forKey: key)
        if version != nil { freeBytes += key.count + Self.entryOverhead }
        return DeletedKey(key: key, version: version ?? Version())
    }
}

struct DeletedKey {
    let key: [UInt8]
    let version: TrackedKeys.Version
}
