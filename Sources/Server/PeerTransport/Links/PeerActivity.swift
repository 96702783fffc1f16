import Host
import Raft

/// Whether messages to and from a peer get through.
package struct PeerActivity {
    /// Since when they do; nil while they do not.
    package private(set) var since: Instant?
    package var fenceSupport = FenceSupport()
    package var times = LinkTimes()
    /// Grows whenever the process at the other end may have become another one.
    private var changes: UInt64 = 0

    package init() {}

    /// Stays the same only while the same process is at the other end; nil while no messages get through.
    package var connection: UInt64? { since == nil ? nil : changes }

    package mutating func setActive(since: Instant?) {
        self.since = since
        changes += 1
    }

    package mutating func streamOpened() { changes += 1 }
}
