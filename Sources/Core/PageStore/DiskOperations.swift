/// The unit in which work on the disk is counted. Cloud volumes limit both requests and bytes, typically to 3,000 and 125 MiB per second.
public enum DiskOperations {
    /// A longer request counts as one operation for each of these.
    public static let bytesEach: Int = 32 << 10
    /// A thread starts this many before it waits for them, because a WAL sync queues behind them all.
    public static let queueDepth: Int = 64

    public static func count(bytes: Int) -> Int { max(1, bytes / bytesEach) }
}
