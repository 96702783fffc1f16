import Bytes
import CommandLine
import EtcdAPI
import EtcdClient
import V2API

extension Invocation {
    /// nil also for a key that the user may not read.
    /// - Parameter revision: 0 for the current one.
    public func storedValue(of key: [UInt8], at revision: Int64 = 0) throws(CommandFailure) -> [UInt8]? {
        try readable([key], at: revision).first?.value
    }

    /// Fails if one of these keys marks an expired v2 directory, because proxies would delete whatever is written into it.
    public func refuseExpiredDirectories(among marks: [[UInt8]]) throws(CommandFailure) {
        for mark in try readable(marks[...], at: 0) where V2Records.isExpiringMark(mark.key, mark.value) {
            guard try storedValue(of: V2Records.attributes(ofMark: mark.key)) == nil else { continue }
            throw CommandFailure(
                "\(GoText.quoted(mark.key)) is a v2 directory that has expired, so proxies would delete the keys in it: "
                    + "select that whole prefix, or first create the directory again through the v2 API")
        }
    }

    /// Leaves out the keys that the user may not read.
    public func readable(_ keys: ArraySlice<[UInt8]>, at revision: Int64) throws(CommandFailure) -> [KeyValue] {
        guard !keys.isEmpty else { return [] }
        let client: ClusterClient = try cluster()
        if keys.count <= KeyChanges.mostKeys {
            let reads: [RequestOp] = keys.map { RequestOp(request: .requestRange(RangeRequest(key: $0, revision: revision))) }
            do throws(ClientFailure) { return try client.ask(TxnRequest(success: reads)).keys } catch {
                guard error.isRefusal(.permissionDenied) || error.isRefusal(.tooManyOps) else { throw CommandFailure(error) }
                if keys.count == 1 { return [] }
            }
        }
        let half: Int = keys.count / 2
        return try readable(keys.prefix(half), at: revision) + readable(keys.dropFirst(half), at: revision)
    }
}
