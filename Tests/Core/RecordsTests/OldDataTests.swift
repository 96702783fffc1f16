import Records
import Simulation
import Testing

struct OldDataTests {
    private static let time = "20270101T012411Z"

    @Test func everyNameIsRecognized() {
        let all: [OldData] = [
            .damagedMember(.max), .damagedPageFile, .replacedPageFile(2), .left(Self.time), .before(Self.time + "-0a1b2c3d"),
            .removed,
            .otherCluster(.max / 7),
        ]
        #expect(all.map { OldData(name: $0.name) } == all)
    }

    @Test func onlyGeneratedNamesInTheirPlacesAreListed() throws {
        let generated = [
            "/v/data.left-\(Self.time)", "/v/data.left-\(Self.time)-2", "/v/data/left-\(Self.time)", "/v/data/member.removed",
            "/v/data/member.cluster-ab2e3d4c5b6a7988+", "/v/data/member/before-\(Self.time)-0a1b2c3d",
            "/v/data/member/snap.damaged-1f2e3d4c5b6a7988",
            "/v/data/member/snap/damaged-1f2e3d4c5b6a7988", "/v/data/member/snap/db.damaged", "/v/data/member/snap/db.replaced-1",
            "/v/data/member/snap/0-1.snap.broken", "/w/log.damaged-1f2e3d4c5b6a7988", "/w/log/damaged-1f2e3d4c5b6a7988",
            "/w/log.left-\(Self.time)",
            "/w/log.before-\(Self.time)-0a1b2c3d", "/w/log/0-1.wal.broken",
        ]
        let others = [
            "/v/data.left-over", "/v/data2.left-\(Self.time)", "/v/data.damaged", "/v/data/member.removed-mine",
            "/v/data/member.bak",
            "/v/data/member/before-upgrade", "/v/data/member/staged", "/v/data/member/snap/db.damaged.bak",
            "/v/data/member/snap/db",
            "/v/data/member/snap/db.replaced-x", "/v/data/member/replaced-at-1", "/v/data/member/removed",
            "/v/data/member/cluster-ab2e3d4c5b6a7988",
            "/w/log.damaged-1F2E3D4C5B6A7988", "/w/log.damaged-1f2e3d4c5b6a7988+", "/w/log.damaged-copy", "/w/log.damaged-bad",
            "/w/log.damaged-20270105120000", "/w/log/0-1.wal", "/w/log/notes.broken",
        ]
        let disk = FaultyDisk()
        for path in generated + others { try disk.createDirectory(path, permissions: 0o700) }
        #expect(OldData.paths(of: DataDirectory("/v/data", walPath: "/w/log/"), on: disk) == generated.sorted())
    }
}
