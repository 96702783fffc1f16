import Raft

/// Followers whose next entry is gone from the log. Each is sent what the page file holds after a commit that began once it was known that
/// a snapshot is needed.
struct FollowerSnapshots {
    private(set) var followers: [MemberID] = []
    /// The first group whose commit may be sent. Only set while somebody waits for it.
    private(set) var group: UInt64?

    var isSupplying: Bool { group != nil }

    mutating func want(_ members: [MemberID]) {
        for member in members where !followers.contains(member) { followers.append(member) }
    }

    mutating func wait(for next: UInt64) { group = next }
}
