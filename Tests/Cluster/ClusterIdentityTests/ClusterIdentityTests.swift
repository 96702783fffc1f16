import Bytes
import ClusterIdentity
import Rebuild
import Records
import Testing

@Suite struct ClusterIdentityTests {
    private func record(_ name: String, _ id: UInt64, after predecessors: [UInt64] = []) -> ClusterRecord {
        var record = ClusterRecord()
        (record.name, record.cluster, record.member, record.revoked) = (name, id, 1, ["stolen-\(id)"])
        record.members = [1, 2].map { MemberRecord(id: $0, peerURLs: ["https://\(name)\($0):2380"]) }
        record.origin = predecessors.isEmpty ? nil : RebuildRecord(id: "a", command: "restore", predecessors: predecessors)
        record.backup = BackupDefaults(["to": "s3://" + name, "encrypt-to": "age1" + name])
        return record
    }

    private func restore(_ declaration: Succession.Declaration, former: ClusterRecord?, at host: String, isAlive: Bool = false)
        -> ClusterRecord
    {
        let source = record("prod", 2, after: [1])
        return Succession(declaration, former: former, source: source, peerURL: "https://\(host):2380") { isAlive ? $0 : [] }
            .record(former: former, source: source, id: "b")
    }

    @Test func aCopyInheritsEncryptionAndRevocationsOnly() {
        let former = record("prod", 2)
        for copy in [
            restore(.none, former: nil, at: "prod1"), restore(.none, former: former, at: "elsewhere"),
            restore(.none, former: former, at: "prod2"),
            restore(.none, former: former, at: "prod1", isAlive: true), restore(.copy, former: former, at: "prod1"),
        ] {
            #expect(copy.predecessors == [] && copy.name == "copy-of-prod" && copy.revoked == ["stolen-2"])
            #expect(copy.backup.values == ["encrypt-to": "age1prod"])
        }
    }

    @Test func aSuccessorReplacesTheClustersAfterItsBackupToo() {
        let successor = restore(.none, former: record("prod", 3, after: [1, 2]), at: "prod1")
        #expect(successor.predecessors == [1, 2, 3] && successor.revoked == ["stolen-2", "stolen-3"])
        #expect(successor.name == "prod" && successor.backup.destination == "s3://prod")
        #expect(restore(.successor, former: record("staging", 9), at: "staging1").predecessors == [1, 2])
    }

    @Test func stagingThatIsRefreshedFromProductionSucceedsOnlyItself() {
        let staging = restore(.none, former: record("staging", 9), at: "staging1")
        #expect(staging.predecessors == [9] && staging.name == "staging" && staging.backup.destination == "s3://staging")
    }

    @Test func mergingDropsNothingAndNeverListsTheClusterAsItsOwnPredecessor() {
        var merged = record("prod", 5, after: [3, 4])
        merged.merge(record("", 6, after: [1, 3, 5]))
        #expect(merged.predecessors == [1, 3, 4] && merged.name == "prod" && merged.revoked == ["stolen-5", "stolen-6"])
    }

    @Test func formatOneIsReadAndOthersAreRefused() throws {
        func read(format: Int) throws -> ClusterRecord? {
            let text =
                #"{"format":\#(format),"name":"p","cluster":"a1","member":"1","members":[],"origin":null,"revoked":["x"],"#
                + #""ca":"c","retiredCAs":["b"],"backup":{"to":"s3://b","password":"secret"},"later":true}"#
            return ClusterRecord(try JSON(parsing: Array(text.utf8)))
        }
        let record = try #require(try read(format: 1))
        #expect(record.cluster == 0xa1 && record.retiredAuthorities == ["b"] && record.backup.values == ["to": "s3://b"])
        #expect(try ClusterRecord(record.json) == record && read(format: 2) == nil)
    }

    @Test func aDirectoryIsInheritedOnlyIfItIsShared() {
        #expect(BackupDefaults(["to": "file:///b", "keep-log": "1d", "identity": "/key"]).values == ["keep-log": "1d"])
        #expect(BackupDefaults(["to": "file:///b", "shared": "true"]).destination == "file:///b")
    }
}
