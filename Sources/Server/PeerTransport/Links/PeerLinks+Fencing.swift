import Host
import Raft

/// A fenced proposal may be resent, so it must reach only a process that obeys its fence. Another program can take a member's place at any
/// time, and a POST goes to whichever listens. So such a proposal leaves only on a message stream whose reader is known.
extension PeerLinks {
    /// The process that opened this stream has announced the fence, or was identified as etcd.
    public mutating func readerObeysFence(stream: UInt64, _ effects: inout [LinkEffect]) {
        guard writers[StreamKind.message.rawValue].attached?.stream == stream, !fenceSupport.isAvailable else { return }
        fenceSupport.isAvailable = true
        effects.append(.fenceSupport(fenceSupport))
    }

    mutating func endFenceSupport(now: Instant?, _ effects: inout [LinkEffect]) {
        guard fenceSupport.isAvailable else { return }
        fenceSupport.isAvailable = false
        fenceSupport.interruptedAt = now
        effects.append(.fenceSupport(fenceSupport))
    }

    /// Returns false if the proposal cannot leave.
    mutating func enqueueFenced(_ proposal: Message) -> Bool {
        fenceSupport.isAvailable && writers[StreamKind.message.rawValue].queue.append(proposal)
    }
}
