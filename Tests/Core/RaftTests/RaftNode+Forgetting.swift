@testable import Raft

extension RaftNode {
    /// Makes a follower vote without waiting for its leader to time out.
    mutating func forgetLeader() {
        guard role != .leader else { return }
        leader = 0
        suspicion = nil
    }
}
