import Raft

/// How a member's process treats fenced proposals, surveys of its links and comparisons of histories. The older rules are imitated at its transport.
public enum PeerRules: CaseIterable, Sendable {
    case current
    /// It obeys the term of a fence, knows no epochs, and fences nothing itself.
    case etcd
    /// It announces nothing, and takes a fenced proposal for an ordinary one, which it may pass on.
    case earlierRelease

    /// The message as this process understands it.
    func reading(_ message: Message) -> Message {
        var message = message
        if self != .current, message.kind == .heartbeatResponse { message.logTerm = 0 }
        if self != .current, message.kind == .heartbeat { message.rejectHint = 0 }
        // They return a request for the applied index unchanged, which means nothing to a leader.
        if self != .current, message.kind == .heartbeat, message.context.count == 1 { message.context = [] }
        if self == .earlierRelease, message.kind == .proposal { message.term = 0 }
        return message
    }
}
