import Bytes
import EtcdAPI
import Host
import MVCC
import Member
import PageStore
import Records
import Simulation

/// The only voter of a cluster, on a disk in memory and in virtual time.
final class SingleMember {
    static let id: UInt64 = 7
    static let directory = DataDirectory("/data")
    static let pageSize = 1024

    private let member: Member
    private let committer: PageCommitter
    private(set) var published: Published
    private var now = Instant(nanoseconds: 1_000_000_000)
    private var nextWake: Instant?
    private var finishedCommit: PageCommit?
    private var requestCount: UInt64 = 0

    /// Opens the data directory on `disk`, or creates it, and runs until the member leads.
    init(on disk: FaultyDisk, snapshotCount: UInt64 = 10_000, segmentSize: Int = 16 << 10) throws {
        var settings = MemberSettings(memberID: Self.id, clusterID: 9, name: "m", clientURLs: ["http://m:2379"], seed: 1)
        settings.snapshotCount = snapshotCount
        var opening = MemberOpening(
            settings: settings, disk: disk, directory: Self.directory,
            initialMembers: [MemberRecord(id: Self.id, name: "m", peerURLs: ["http://m:2380"])], salt: 1)
        opening.pageFileOptions.access = .read
        opening.pageFileOptions.pageSize = Self.pageSize
        opening.pageFileOptions.growthStep = 0
        opening.segmentSize = segmentSize
        let opened = try opening.open()
        published = opened.firstPublished
        committer = PageCommitter(opened.pageFile)
        member = try Member(opened, now: now)
        for _ in 0..<30 where !published.status.isReady || published.status.role != .leader {
            now = max(now, nextWake ?? now)
            try turn()
        }
        guard published.status.isReady else { throw RejectedInputError(reason: "the member does not become ready") }
    }

    /// Proposes the requests as the user root.
    func propose(_ requests: [InternalRaftRequest.Request]) throws {
        try submit(
            requests.map { request in
                requestCount += 1
                let header = RequestHeader(id: requestCount, username: "root", authRevision: .max)
                let payload = InternalRaftRequest(header: header, request: request).encoded()
                return .propose(payload: payload, id: requestCount, afterCompaction: false)
            })
    }

    /// Runs the commands, and commits their changes to the page file.
    func submit(_ commands: [MemberCommand]) throws {
        try turn(commands + [.commitPages])
        for _ in 0..<8 where finishedCommit != nil { try turn() }
    }

    func advance(by span: Instant.Span) throws {
        now = now + span
        try submit([])
    }

    /// The committed state as a file.
    func pageFile() throws -> [UInt8] { try committer.file.beginRead().copy() }

    private func turn(_ commands: [MemberCommand] = []) throws {
        var inbox = Inbox()
        inbox.requests = commands.map { command in
            requestCount += 1
            return ClientRequest(command, reply: ReplyAddress(loop: 0, request: requestCount))
        }
        inbox.commits = finishedCommit.take().map { [$0] } ?? []
        let output = try member.turn(inbox, now: now)
        published = output.published ?? published
        nextWake = output.nextWake
        guard let group = output.commit else { return }
        finishedCommit = try committer.commit(group)
    }
}

extension ReadTransaction {
    func copy() throws -> [UInt8] {
        var stream = SnapshotStream(self, chunkSize: 16 << 10)
        var bytes: [UInt8] = []
        while let chunk = try stream.next() { bytes += chunk }
        return bytes
    }
}

extension ReadView {
    /// Reads every key and the whole history, as ranges, watches and hashes do.
    func readEverything() throws {
        var reader = try reader()
        var writer = ByteWriter()
        let request = RangeRequest(key: [0], rangeEnd: [0], sortOrder: .descend, sortTarget: .version)
        try RangeQuery(request).encode(header: ResponseHeader(), from: &reader, current: currentRevision, into: &writer)
        _ = try hashKeyValues(at: 0)
        var hashing = PagesHashing(self)
        _ = try hashing.finish()
    }
}
