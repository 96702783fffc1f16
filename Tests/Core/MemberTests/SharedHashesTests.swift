import EtcdAPI
import Host
import Member
import Testing

@Suite struct SharedHashesTests {
    @Test(arguments: [false, true])
    func aResultIsSharedBrieflyAndOnlyForItsState(isSuspect: Bool) throws {
        let bench = Bench()
        try bench.start()
        _ = try bench.propose([put("k", "1"), put("k", "2")])
        func state(at revision: Int64) -> SharedHashes<String>.State { .init(bench.published.view, at: revision) }
        var hashes = SharedHashes<String>()
        func found(_ state: SharedHashes<String>.State, after seconds: Int64) -> String? {
            hashes.computation(of: state, isSuspect: isSuspect, now: bench.now + .seconds(seconds))
        }
        let first = state(at: 3)
        hashes.began("pass", of: first, now: bench.now)
        #expect(found(state(at: 3), after: 1) == "pass" && found(state(at: 2), after: 1) == nil)
        _ = try bench.propose([.compaction(CompactionRequest(revision: 2))])
        #expect(found(state(at: 3), after: 1) == nil)
        hashes.ended(first, now: bench.now + .seconds(2))
        #expect(found(first, after: 21) == (isSuspect ? nil : "pass"))
        #expect(found(first, after: 22) == nil)
    }
}
