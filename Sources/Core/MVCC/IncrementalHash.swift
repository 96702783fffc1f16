/// A hash of the store that is computed in steps, so that its owner can pause between them.
public protocol IncrementalHash: Sendable {
    associatedtype Hashes: Sendable

    /// Reads about `bytes` more. Returns the result once everything has been read.
    mutating func step(bytes: Int) throws(StoreError) -> Hashes?
    /// Of the last step.
    var lastDiskOperations: Int { get }
}

extension IncrementalHash {
    /// Reads the rest without a pause.
    public mutating func finish() throws(StoreError) -> Hashes {
        while true {
            if let hashes = try step(bytes: .max) { return hashes }
        }
    }
}
