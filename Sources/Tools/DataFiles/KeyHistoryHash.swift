import Bytes
import CommandLine
import MVCC
import PageStore
import StoredCluster

/// What `etcdutl hashkv` tells of a page file: the checksum that members of a cluster have in common.
public struct KeyHistoryHash {
    public let hash: KeyValueHash
    public let storageVersion: String?
    /// At the newest revision.
    public let keyCount: Int

    /// - Parameter revision: up to which changes count; 0 for the newest.
    public init(_ file: PageFile, at revision: Int64) throws(CommandFailure) {
        defer { file.close() }
        do {
            let pages = try file.beginRead()
            storageVersion = try pages.storageVersion()
            let view: ReadView = try Store.restore(from: pages) { _ in }.store.publish()
            keyCount = view.visibleKeyCount
            hash = try view.hashKeyValues(at: revision)
        } catch StoreError.compacted {
            throw CommandFailure("mvcc: required revision has been compacted")
        } catch StoreError.futureRevision {
            throw CommandFailure("mvcc: required revision is a future revision")
        } catch {
            throw CommandFailure(reason: error)
        }
    }
}

extension JSON {
    public static func whole(_ number: Int64) -> JSON { number < 0 ? .negativeInteger(number) : .integer(UInt64(number)) }
}
