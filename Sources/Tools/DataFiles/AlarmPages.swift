import MVCC
import PageStore

extension PageStore.WriteTransaction {
    /// Leaves the bucket of alarms empty.
    public func clearAlarms() throws {
        if try bucket(BucketName.alarm.name) != nil { try deleteBucket(BucketName.alarm.name) }
        _ = try createBucketIfMissing(BucketName.alarm.name)
    }
}
