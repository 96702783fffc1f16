import Bytes
import ClusterSimulation
import EtcdAPI
import Host
import PageStore
import Records
import Simulation
import Testing

@testable import CommandLine
@testable import DataFiles
@testable import OfflineMember

extension FaultyDisk {
    /// Every file of the member's directory.
    fileprivate var paths: [String] {
        ["/data/member/snap", "/data/member/wal"].flatMap { directory in
            ((try? list(directory)) ?? []).map { "\(directory)/\($0)" }
        }
    }

    /// Calls after the first `count` that looked at nothing only.
    fileprivate func changes(after count: Int) -> [String] {
        trace.filter { $0.ordinal > count && !FaultyDisk.looks.contains($0.operation) }.map(\.description)
    }

    private static var looks: Set<String> { ["open", "list", "stat", "read", "size", "lock", "map"] }
}

/// Directories of simulated members, sound and damaged.
@Suite struct CheckTests {
    private static let directory = DataDirectory("/data")

    /// The disk of an only member that has written and been stopped.
    private static func disk(_ last: [InternalRaftRequest.Request] = []) throws -> FaultyDisk {
        let options = ClusterOptions(founders: 1, seed: 5) {
            $0.snapshotCount = 20
            $0.catchUpEntries = 5
        }
        let cluster = try SimulatedCluster(options)
        try cluster.run(within: .seconds(10)) { $0.leaders.first?.published?.status.isReady == true }
        for number in 0..<50 {
            let put = PutRequest(key: Array("k\(number % 7)".utf8), value: [UInt8](repeating: UInt8(number), count: 200))
            cluster.propose(.put(put), on: 1)
            try cluster.run(for: .milliseconds(20))
        }
        let alarm = AlarmRequest(action: .activate, memberID: 1, alarm: .nospace)
        cluster.propose(.alarm(alarm), on: 1)
        for request in last { cluster.propose(request, on: 1) }
        try cluster.run(for: .seconds(1))
        let disk = cluster.members[0].disk
        try cluster.stop(1, .kept)
        return disk.copy()
    }

    /// Names, URLs and reasons come out of files that anybody may have written.
    @Test func whatADirectoryHoldsSteersNoTerminal() throws {
        var check = try DirectoryCheck(CheckTests.directory, on: try CheckTests.disk())
        let lines = DirectoryReport(check).text.split(separator: "\n").count
        let hostile = "x\u{1b}[31m\u{9b}2J\nquorate member   yes\r\u{202e}\u{2028}"
        check.membership.members[0].name = hostile
        check.membership.members[0].peerURLs = [hostile]
        check.notes.append(hostile)
        check.refusals.append(hostile)
        let text = DirectoryReport(check).text
        #expect(text.split(whereSeparator: \.isNewline).count == lines + 1)
        #expect(
            text.unicodeScalars.allSatisfy {
                $0 == "\n" || ($0.value >= 0x20 && !(0x7f..<0xa0).contains($0.value) && $0 != "\u{202e}")
            })
        #expect(text.contains(#"x\u001b[31m\u009b2J quorate member"#))
    }

    @Test func aSoundDirectoryIsDescribed() throws {
        let disk = try CheckTests.disk()
        let before = disk.operationCount
        let check = try DirectoryCheck(CheckTests.directory, on: disk)
        #expect(check.refusals == [] && check.notes == [] && !check.isInUse && !check.isNew)
        let pageFile = try #require(check.pageFile)
        #expect(pageFile.revision == 51 && pageFile.alarms == [AlarmMember(memberID: 1, alarm: .nospace)])
        #expect(!pageFile.isAuthenticationEnabled && pageFile.unknownBuckets == [] && pageFile.storageVersion == "3.6.0")
        let log = try #require(check.log)
        #expect(log.memberID == 1 && log.clusterID == 0xc1 && log.snapshotIndex > 0)
        #expect(log.range.map { $0.upperBound >= pageFile.appliedIndex } == true)
        #expect(check.membership.members.map(\.name) == ["m1"] && check.confState.voters == [1] && !check.isJoint)
        let verdicts = check.verdicts
        #expect(verdicts.map(\.release) == ["3.4", "3.5", "3.6", "3.7"])
        #expect(
            verdicts[1].reasons == ["the cluster version is 3.6.0"] && verdicts[2].reasons == [] && verdicts[3].reasons == [])
        #expect(disk.changes(after: before) == [])
        let report = DirectoryReport(check)
        #expect(report.text.contains("quorate member   yes") && report.json["startable"]?.bool == true)
    }

    @Test func whatIsMissingIsNamed() throws {
        #expect(throws: CommandFailure("/data contains no member data")) {
            try DirectoryCheck(CheckTests.directory, on: FaultyDisk())
        }
        let disk = try CheckTests.disk()
        try disk.remove(CheckTests.directory.pageFilePath)
        let check = try DirectoryCheck(CheckTests.directory, on: disk)
        #expect(check.refusals == ["/data/member/snap/db is missing, but a WAL exists"])
    }

    @Test func aDirectoryInUseIsLeftAlone() throws {
        let disk = try CheckTests.disk()
        let holder = try disk.open(CheckTests.directory.pageFilePath, .readWrite)
        #expect(try holder.tryLock(.flockExclusive))
        let check = try DirectoryCheck(CheckTests.directory, on: disk)
        #expect(check.isInUse && check.refusals.count == 1)
        #expect(check.refusals[0].contains("/data/member/snap/db"))
        holder.close()
    }

    /// A flipped bit or a cut anywhere: an answer or an error with the file's name, and nothing written.
    @Test(arguments: UInt64(1)...2)
    func damageIsNamed(seed: UInt64) throws {
        let sound = try CheckTests.disk()
        var random = SeededRandom(seed: seed)
        let paths = sound.paths.filter { !$0.hasSuffix(".tmp") }
        // Behind that there are only zeroes.
        let used = paths.map { path in sound.contents(path).map { ($0.lastIndex { $0 != 0 } ?? 0) + 1 } ?? 0 }
        var refused = 0
        for _ in 0..<12 {
            let at = Int.random(in: 0..<paths.count, using: &random)
            let (path, used) = (paths[at], used[at])
            guard var bytes = sound.contents(path), !bytes.isEmpty else { continue }
            switch Int.random(in: 0..<3, using: &random) {
            case 0: bytes[Int.random(in: 0..<used, using: &random)] ^= 1 << UInt8.random(in: 0..<8, using: &random)
            case 1: bytes.removeLast(bytes.count - Int.random(in: 0..<used, using: &random))
            default: for at in 0..<min(512, used) { bytes[at] = UInt8.random(in: .min ... .max, using: &random) }
            }
            let disk = sound.copy()
            disk.setContents(path, bytes)
            let before = disk.operationCount
            let check = try DirectoryCheck(CheckTests.directory, on: disk)
            #expect(disk.changes(after: before) == [])
            if !check.refusals.isEmpty { refused += 1 }
            let isNamed = check.refusals.allSatisfy { $0.contains("/data/member/") || $0.contains("index") }
            #expect(isNamed, "seed \(seed): \(path): \(check.refusals)")
            _ = DirectoryReport(check).text
        }
        print("seed \(seed): \(refused) of 12 damaged directories refused")
        #expect(refused > 2)
    }

    /// No release looks at them, so they are no reason to refuse anything.
    @Test func unknownBucketsAreNamed() throws {
        let disk = try CheckTests.disk()
        let file = try PageFile.open(disk: disk, path: CheckTests.directory.pageFilePath, options: PageFileOptions())
        let transaction = try file.beginWrite()
        try transaction.createBucketIfMissing(Array("extra".utf8)).put(Array("key".utf8), Array("value".utf8))
        try transaction.commit()
        file.close()
        let check = try DirectoryCheck(CheckTests.directory, on: disk)
        #expect(check.refusals == [] && check.pageFile?.unknownBuckets == ["extra"])
        #expect(check.notes == ["buckets unknown to etcd 3.4 to 3.7: extra"])
    }

    /// etcd ends at them when it applies them, at every start.
    @Test(arguments: [true, false])
    func namesTooLongToBeStoredAreNamed(isUser: Bool) throws {
        let name = ByteText([UInt8](repeating: 0x61, count: 40_000))
        let request: InternalRaftRequest.Request =
            isUser
            ? .authUserAdd(AuthUserAddRequest(name: name, hashedPassword: "c2VjcmV0"))
            : .authRoleAdd(AuthRoleAddRequest(name: name))
        var check = try DirectoryCheck(CheckTests.directory, on: CheckTests.disk([request]))
        let text = "adds a user or role whose name is too long to be stored"
        #expect(check.refusals == [] && check.notes.count == 1 && check.notes[0].contains(text))
        // A Go member's page file would not be past it.
        check.pageFile?.appliedIndex = 1
        #expect(check.verdicts.allSatisfy { verdict in verdict.reasons.contains { $0.contains(text) } })
    }

    @Test func versionsAreJudged() throws {
        let check = try DirectoryCheck(CheckTests.directory, on: CheckTests.disk())
        func reasons(_ change: (inout DirectoryCheck) -> Void) -> [[String]] {
            var changed = check
            change(&changed)
            return changed.verdicts.map(\.reasons)
        }
        let old = reasons {
            $0.membership.clusterVersion = try? .init(parsing: "3.4.0")
            $0.pageFile?.storageVersion = nil
            $0.log?.entries.since35 = 2
        }
        let steps = "the cluster version is 3.4.0, and etcd is upgraded one release at a time"
        #expect(old == [["2 entries after the newest snapshot are requests that 3.4 does not support"], [], [steps], [steps]])
        let bare = reasons {
            $0.membership.clusterVersion = try? .init(parsing: "3.6.0")
            $0.log?.entries.bareV2 = 3
        }
        #expect(bare[3] == ["3 entries after the newest snapshot are v2 API requests"])
        let newest = reasons {
            $0.membership.clusterVersion = try? .init(parsing: "3.7.0")
            $0.pageFile?.storageVersion = "3.7.0"
            $0.log?.v2Keys = 2
        }
        #expect(newest[1] == ["the cluster version is 3.7.0"])
        #expect(
            newest[2] == [
                "the cluster version is 3.7.0", "the storage version is 3.7.0", "users have stored keys through the v2 API",
            ])
    }
}

/// What is written on it can be read from it, and the disk below stays as it is.
@Test(arguments: UInt64(1)...4)
func aRehearsalDiskIsLikeAnyOther(seed: UInt64) throws {
    var random = SeededRandom(seed: seed)
    let below = FaultyDisk()
    try below.createDirectory("/d", permissions: 0o700)
    var model = [UInt8]((0..<20_000).map { UInt8(truncatingIfNeeded: $0 &* 7) })
    below.setContents("/d/file", model)
    let disk = RehearsalDisk(on: below)
    let file = try disk.open("/d/file", .readWrite)
    for _ in 0..<300 {
        switch Int.random(in: 0..<4, using: &random) {
        case 0:
            let offset = Int.random(in: 0..<24_000, using: &random)
            let bytes = (0..<Int.random(in: 1..<6000, using: &random)).map { _ in UInt8.random(in: .min ... .max, using: &random)
            }
            try bytes.withUnsafeBytes { try file.write($0, at: offset) }
            if model.count < offset + bytes.count { model += [UInt8](repeating: 0, count: offset + bytes.count - model.count) }
            model.replaceSubrange(offset..<offset + bytes.count, with: bytes)
        case 1:
            let size = Int.random(in: 0..<30_000, using: &random)
            try file.setSize(size)
            model = Array(model.prefix(size)) + [UInt8](repeating: 0, count: max(0, size - model.count))
        case 2:
            let size = model.count + Int.random(in: 0..<5000, using: &random)
            try file.preallocate(size)
            model += [UInt8](repeating: 0, count: size - model.count)
        default:
            let offset = Int.random(in: 0..<30_000, using: &random)
            var buffer = [UInt8](repeating: 1, count: Int.random(in: 0..<9000, using: &random))
            let count = try buffer.withUnsafeMutableBytes { try file.read(at: offset, into: $0) }
            let expected = model.dropFirst(offset).prefix(buffer.count)
            #expect(count == expected.count && buffer.prefix(count).elementsEqual(expected), "seed \(seed)")
        }
        #expect(try file.size() == model.count)
    }
    try disk.rename("/d/file", to: "/d/other")
    #expect(try !disk.exists("/d/file") && disk.exists("/d/other") && disk.list("/d") == ["other"])
    try disk.remove("/d/other")
    #expect(try disk.list("/d") == [])
    #expect(try below.list("/d") == ["file"] && below.contents("/d/file")?.count == 20_000)
}
