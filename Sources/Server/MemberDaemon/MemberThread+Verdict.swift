import EtcdAPI
import Member
import MemberControl

extension MemberThread {
    var verdict: Verdict {
        let status: MemberStatus = published.status
        return Verdict(
            isServing: status.hold == nil && !status.isKnownCorrupt && !status.isDraining,
            reachesQuorum: status.hasLeader && !status.isLearner && stall == nil,
            alarms: status.alarms.map { $0.alarm == .corrupt ? "CORRUPT" : "NOSPACE" } + (status.isAtSizeLimit ? ["NOSPACE"] : [])
        )
    }
}
