import Bytes
import CommandLine
import Configuration
import Glibc
import LinuxHost
import Member
import Raft
import Records

/// What `/debug/vars` tells: the variables of etcd, as far as there is something behind them here.
enum DebugVariables {
    static func all(_ status: MemberStatus) -> [(name: String, value: JSON)] {
        let secrets = SecretArguments(flags: MemberConfiguration.table.secretNames)
        return [
            ("cmdline", JSON(texts: secrets.redacting(ProcessArguments.texts))),
            ("file_descriptor_limit", .integer(UInt64(OpenFileLimit.current))), ("memstats", memory(HeapUsage.now())),
            ("raft.status", raft(status)),
        ]
    }

    /// Under the names of Go's `runtime.MemStats` that monitoring reads. There is no garbage collector, so it never runs.
    private static func memory(_ heap: HeapUsage) -> JSON {
        let idle = heap.taken - min(heap.taken, heap.used)
        let figures: [(String, UInt64)] = [
            ("Alloc", heap.used), ("Sys", heap.taken), ("HeapAlloc", heap.used), ("HeapSys", heap.taken), ("HeapIdle", idle),
            ("HeapInuse", heap.used), ("PauseTotalNs", 0), ("NumGC", 0), ("NumForcedGC", 0),
        ]
        return .object(figures.map { JSON.Field($0.0, .integer($0.1)) } + [JSON.Field("EnableGC", .bool(false))])
    }

    private static func raft(_ status: MemberStatus) -> JSON {
        let role =
            switch status.role {
            case .follower: "StateFollower"
            case .preCandidate: "StatePreCandidate"
            case .candidate: "StateCandidate"
            case .leader: "StateLeader"
            }
        return .object([
            JSON.Field("id", .string(MemberIdentity.text(status.memberID))), JSON.Field("term", .integer(status.term)),
            JSON.Field("commit", .integer(status.commitIndex)), JSON.Field("lead", .string(MemberIdentity.text(status.leader))),
            JSON.Field("raftState", .string(role)), JSON.Field("applied", .integer(status.appliedIndex)),
        ])
    }
}
