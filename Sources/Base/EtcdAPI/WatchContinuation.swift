/// How a proxy takes a watcher off a shared watch, even if a compaction has just passed it. etcd and earlier releases ignore both marks.
public enum WatchContinuation {
    /// A cancellation of this ID announces that watchers may return to the stream. The member then keeps compacted history for a moment.
    public static let announcementID: Int64 = .min
    /// A watcher that is created with this filter may start in that history.
    public static let filter: WatchCreateRequest.FilterType = .unrecognized(0x5157)
}
