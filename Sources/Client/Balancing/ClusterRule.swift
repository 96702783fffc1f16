/// The clusters to which a new connection may carry requests.
public struct ClusterRule: Sendable, Equatable {
    /// nil until the proxy has chosen one.
    private let served: UInt64?
    private let replaced: [UInt64]

    public init(served: UInt64?, replaced: [UInt64] = []) {
        self.served = served
        self.replaced = replaced
    }

    public func admits(_ cluster: UInt64) -> Bool { cluster == served ?? cluster && !replaced.contains(cluster) }
}
