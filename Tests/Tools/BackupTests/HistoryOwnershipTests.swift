import Records
import Testing

@testable import Backup

@Suite struct HistoryOwnershipTests {
    private func source(_ address: String, member: UInt64 = 1, host: String = "h") -> BackupSource {
        BackupSource(members: [MemberRecord(id: member, peerURLs: ["http://\(address):2380"])], host: host)
    }

    private func timeline(_ source: BackupSource?, history: Int64, at time: Int64) -> BackupTimeline {
        var full = BackupManifest(
            id: "\(time)", time: time, taken: time, cluster: "c", revision: 5, plainBytes: 1, storedBytes: 1, sha256: "",
            release: "")
        full.source = source
        full.source?.history = history * 1_000_000
        return BackupTimeline(id: time, fulls: [full])
    }

    private func ownership(
        _ cluster: BackupSource, _ timelines: [BackupTimeline], _ evidence: HistoryMark.Evidence, isPrivate: Bool = false
    ) -> HistoryOwnership {
        HistoryOwnership(of: cluster, among: BackupHistory.all(in: timelines), isPrivate: isPrivate, newID: 99) { _ in evidence }
    }

    @Test func aCompactionDoesNotEndRetention() {
        for stored in [source("a"), nil] {
            #expect(ownership(source("a"), [timeline(stored, history: 10, at: 10)], .unknown).others == [])
        }
    }

    @Test func aCloneMayRestoreTheSharedPastUntilTheOriginalGoesOn() {
        let original = timeline(source("a"), history: 10, at: 10)
        let first = ownership(source("b"), [original], .same)
        #expect(first.own == [] && first.past.count == 1 && !first.owns(original))
        let clone = timeline(first.source, history: 20, at: 20)
        #expect(ownership(source("b"), [original, clone], .unknown).past.count == 1)
        #expect(ownership(source("b"), [original, clone, timeline(source("a"), history: 10, at: 30)], .unknown).past == [])
        #expect(ownership(source("a"), [original, clone], .unknown).past == [])
        #expect(ownership(source("b"), [original], .same, isPrivate: true).owns(original))
    }

    @Test func differentDataIsRememberedAfterItsCompaction() {
        let original = timeline(source("a"), history: 10, at: 10)
        let twin = timeline(ownership(source("a", host: "twin"), [original], .different).source, history: 20, at: 20)
        for (host, own) in [("h", original), ("twin", twin)] {
            let found = ownership(source("a", host: host), [original, twin], .unknown)
            #expect(found.own.flatMap(\.timelines) == [own] && found.past == [])
        }
    }

    @Test func aClusterWithAllNewMembersNeedsMatchingData() {
        let stored = timeline(source("a"), history: 10, at: 10)
        #expect(ownership(source("b", member: 2), [stored], .same).owns(stored))
        #expect(!ownership(source("b", member: 2), [stored], .unknown).owns(stored))
    }

    @Test func namesDecideWhereNeitherAddressesNorDataDo() {
        var (old, renewed, twin) = (source("a"), source("b", member: 2), source("a"))
        (old.name, renewed.name, twin.name) = ("production", "production", "staging")
        let stored = timeline(old, history: 10, at: 10)
        #expect(ownership(renewed, [stored], .unknown).owns(stored) && !ownership(twin, [stored], .unknown).owns(stored))
    }

    @Test func defaultURLsAreDistinguishedByTheirMachine() {
        var (one, other) = (source("localhost"), source("localhost"))
        (one.machine, other.machine) = ("one", "other")
        #expect(ownership(other, [timeline(one, history: 10, at: 10)], .unknown).own == [])
    }

    @Test func eachHostsNewestBackupIsKeptWithinTheRecoveryWindow() {
        let timelines = zip(["h", "h", "twin"], 10...).map { timeline(source("a", host: $0), history: 10, at: $1) }
        let retention = BackupRetention(hourly: 0, daily: 0, weekly: 0, log: 100)
        #expect(
            retention.expired(timelines, now: 20).map(\.id) == [10]
                && retention.expired(timelines, now: 200).map(\.id) == [10, 11])
    }
}
