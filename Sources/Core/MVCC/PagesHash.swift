import Bytes
import PageStore

/// `Maintenance.Hash`: CRC-32C over every bucket's name, keys and values in order, without what differs between members: the applied
/// index and term, the storage version (as etcd from 3.6 on; 3.5 has none), and Quorate's own.
public struct PagesHashing: IncrementalHash {
    private let pages: ReadTransaction
    private let footprint: ScanFootprint?
    private var crc: UInt32 = 0
    /// The first entry that has not been read; nil before the first step.
    private var next: (bucket: [UInt8], key: [UInt8])?
    public private(set) var lastDiskOperations: Int = 0

    public init(_ view: ReadView) { (pages, footprint) = (view.pages, ScanFootprint(of: view.pages)) }

    public mutating func step(bytes: Int) throws(StoreError) -> UInt32? {
        lastDiskOperations = 0
        var left: Int = bytes
        do throws(PageFileError) {
            var buckets: Cursor = pages.root.cursor()
            var isBucket: Bool = try buckets.resume(at: next?.bucket)
            while isBucket {
                guard try readBucket(at: buckets, bytes: &left) else { return nil }
                isBucket = try buckets.next()
            }
            return crc
        } catch {
            throw .corrupt("\(error)")
        }
    }

    /// Returns false if it has used up `left` before the end of the bucket.
    private mutating func readBucket(at buckets: Cursor, bytes left: inout Int) throws(PageFileError) -> Bool {
        let name: [UInt8] = [UInt8](buckets.key)
        let start: [UInt8]? = next.take()?.key
        if start == nil { crc = CRC32C.update(crc, name) }
        var cursor: Cursor = try pages.root.bucket(at: buckets).cursor()
        var isValid: Bool = try cursor.resume(at: start)
        if let footprint { cursor.recordBatches(in: footprint) }
        cursor.startPrefetching()
        while isValid, left > 0 {
            if !Self.isLocal(name, cursor.key) { crc = CRC32C.update(CRC32C.update(crc, cursor.key), cursor.value) }
            left -= cursor.key.count + cursor.value.count
            isValid = try cursor.next()
        }
        lastDiskOperations += cursor.diskOperations
        if isValid { next = (name, [UInt8](cursor.key)) }
        return !isValid
    }

    private static let localKeys = [MetaKey.consistentIndex, MetaKey.term, MetaKey.storageVersion, MetaKey.leaseCheckpoints]

    private static func isLocal(_ bucket: [UInt8], _ key: UnsafeRawBufferPointer) -> Bool {
        bucket == BucketName.meta.name && localKeys.contains { key.elementsEqual($0) }
    }
}

extension Cursor {
    /// Moves to `key`, or to the first entry if that is nil.
    fileprivate mutating func resume(at key: [UInt8]?) throws(PageFileError) -> Bool {
        guard let key else { return try first() }
        return try key.withBytes { (bytes) throws(PageFileError) in try seek(bytes) }
    }
}
