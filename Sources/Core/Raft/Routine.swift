/// Messages that change nothing: the bulk of what members say to each other while clients only read.
extension RaftNode {
    /// Whether stepping `message` now leaves term, vote, leader, log and commit index as they are, so that nothing follows from it but
    /// messages and ``ReadState``s, and nothing has to be durable first. It may still set off timers later.
    public func isRoutine(_ message: Message) -> Bool {
        guard message.to == id, message.from != id, message.isWellFormed, !abstains else { return false }
        switch message.kind {
        case .heartbeat:
            return role == .follower && message.term == term && message.from == leader && message.commit <= commit
                && !suspectsLeader && message.logTerm <= epoch.number
        case .heartbeatResponse: return role == .leader && message.term == term && !awaitsReconfirmation
        case .appendResponse: return role == .leader && message.term == term && !message.reject && message.index <= commit
        case .readIndex: return true
        case .readIndexResponse: return role == .follower && message.term == term
        default: return false
        }
    }
}
