import Bytes
import Synchronization

/// The lease that each key is attached to now. The member thread changes it, and readers of any view may consult it.
public final class KeyLeases: Sendable {
    private let attachments: Mutex<[ByteText: (lease: Int64, since: Int64)]> = Mutex([:])

    public init() {}

    public var isEmpty: Bool { attachments.withLock { $0.isEmpty } }

    /// The lease of the key's value from this main revision; nil if it has none, or has been attached or detached since.
    public func lease(of key: ByteText, writtenAt revision: Int64 = .max) -> Int64? {
        attachments.withLock { $0[key] }.flatMap { $0.since <= revision ? $0.lease : nil }
    }

    public func attach(_ key: ByteText, to lease: Int64, at revision: Int64) {
        attachments.withLock { $0[key] = (lease, revision) }
    }
    public func detach(_ key: ByteText) { attachments.withLock { $0[key] = nil } }
}
