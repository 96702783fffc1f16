import Bytes
import EtcdAPI
import StateMachine
import Testing

@testable import ClientAPI

@Suite struct WatchPermissionsTests {
    /// Each user has a role of its name, which may read these ranges. A range is written as its two letters.
    private func table(_ revision: UInt64, _ reads: [String: [String]], root: String = "") -> AuthenticationTable {
        let roles = reads.map { name, ranges in
            RoleRecord(
                name: Array(name.utf8),
                keyPermission: ranges.map { Permission(permType: .read, key: [$0.utf8.first!], rangeEnd: [$0.utf8.last!]) })
        }
        let users = reads.keys.map { UserRecord(name: Array($0.utf8), roles: [ByteText($0)] + ($0 == root ? ["root"] : [])) }
        return AuthenticationTable(isEnabled: true, revision: revision, users: users, roles: roles)
    }

    private func watched(root: String = "") -> WatchPermissions {
        var permissions = WatchPermissions()
        #expect(permissions.adopt(table(1, ["app": ["ad"], "shop": ["mp"]], root: root)) == .all)
        for (stream, user) in [(1, "app"), (2, "shop"), (3, "app")] as [(UInt64, ByteText)] { permissions.add(stream, of: user) }
        return permissions
    }

    @Test(arguments: [["ad"], ["ad", "xz"], ["az"], ["ab", "bd"]]) func noStreamIsCheckedUnlessRightsShrink(ranges: [String]) {
        var permissions = watched()
        #expect(permissions.adopt(table(2, ["app": ranges, "shop": ["mp"], "new": []])) == .streams([]))
    }

    @Test(arguments: [nil, [], ["ac"], ["bz"], ["ab", "cd"]]) func onlyTheStreamsOfAUserWhoLostRightsAre(ranges: [String]?) {
        var permissions = watched()
        var reads = ["shop": ["mp"]]
        reads["app"] = ranges
        #expect(permissions.adopt(table(2, reads)) == .streams([1, 3]))
        permissions.remove(2, of: "shop")
        #expect(permissions.adopt(table(3, [:])) == .streams(ranges == nil ? [] : [1, 3]))
    }

    @Test func theLossOfTheRootRoleCounts() {
        var permissions = watched(root: "shop")
        #expect(permissions.adopt(table(2, ["app": [], "shop": ["mp"]], root: "app")) == .streams([2]))
    }

    @Test func allAreCheckedWhenAuthenticationIsEnabledAgain() {
        var permissions = watched()
        #expect(permissions.adopt(AuthenticationTable(revision: 2)) == .streams([]))
        #expect(permissions.adopt(table(2, ["app": ["ad"], "shop": ["mp"]])) == .all)
    }
}
