import ClientAPI
import EtcdAPI
import Host
import Testing

struct HeartbeatScheduleTests {
    /// The half seconds at which a heartbeat is sent.
    private func sent(_ change: (inout MemberHeartbeat, Int64) -> Void) -> [Int64] {
        var (schedule, heartbeat) = (HeartbeatSchedule(), MemberHeartbeat())
        return (0..<20).filter { tick in
            change(&heartbeat, tick)
            return schedule.check(heartbeat, now: Instant(nanoseconds: 0) + .milliseconds(500 * tick)) != nil
        }
    }

    @Test func writesCauseNoHeartbeats() {
        #expect(
            sent { ($0.status.header, $0.status.raftAppliedIndex) = (ResponseHeader(revision: $1), UInt64($1)) } == [0, 1, 9, 17])
    }

    @Test func changesAreSentAtOnce() {
        let times = sent { heartbeat, tick in
            if tick == 3 { heartbeat.status.leader = 2 }
            if tick == 4 { heartbeat.membersDigest = "new" }
            if tick == 5 { heartbeat.successorAuthority = "new" }
        }
        #expect(times == [0, 1, 3, 4, 5, 9, 17])
    }

    @Test func aFlappingPeerAtMostDoublesTheHeartbeats() {
        #expect(sent { $0.silentMembers = [UInt64($1)] } == [0, 1, 2, 9, 10, 17, 18])
    }
}
