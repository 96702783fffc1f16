import EtcdAPI
import Host
import Testing

@testable import Member

@Suite struct CompactionPacingTests {
    private let bench = Bench()
    private let value = String(repeating: "v", count: 128 << 10)
    private var removed: Int { bench.member.machine.store.removedRevisions }

    /// Starts to compact 6 MiB in 48 obsolete revisions.
    private func startCompaction(isPhysical: Bool = false) throws {
        try bench.start()
        for _ in 0..<50 { _ = try bench.propose([put("large", value)]) }
        try bench.run(to: bench.now + .seconds(1))
        let requests = [put("small", "v"), .compaction(CompactionRequest(revision: 50))]
        _ = try bench.submit(
            zip([UInt64(1), 2], requests).map { id, request in
                let payload = InternalRaftRequest(header: RequestHeader(id: id), request: request).encoded()
                return .propose(payload: payload, id: id, afterCompaction: isPhysical && id == 2)
            })
    }

    /// No time passes.
    private func write() throws { for _ in 0..<10 { _ = try bench.propose([put("small", "v")]) } }

    @Test func writesSlowACompactionDownUntilTheyStop() throws {
        try startCompaction()
        try write()
        #expect(removed == 8)
        bench.advance(.milliseconds(50))
        try write()
        #expect(removed == 16)
        try bench.run(to: bench.now + .milliseconds(100))
        #expect(removed == 48 && !bench.published.status.isCompacting)
    }

    @Test func aCompactionOutpacesTheWrites() throws {
        try startCompaction()
        for _ in 0..<8 { _ = try bench.propose([put("large", value)]) }
        bench.advance(.milliseconds(50))
        try write()
        #expect(removed >= 8 + 16)
    }

    @Test(arguments: ["physical", "defragmentation", "next compaction", "quota"])
    func anUrgentCompactionIsNotPaced(reason: String) throws {
        if reason == "quota" { bench.settings.quota = 8 << 20 }
        try startCompaction(isPhysical: reason == "physical")
        if reason == "defragmentation" { _ = try bench.submit([.defragment]) }
        if reason == "next compaction" { _ = try bench.propose([.compaction(CompactionRequest(revision: 51))]) }
        bench.advance(.milliseconds(50))
        try write()
        #expect(removed >= 40)
    }
}
