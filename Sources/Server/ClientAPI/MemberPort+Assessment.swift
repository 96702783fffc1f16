import Host
import Member

extension MemberPort {
    public var assessment: MemberAssessment {
        let present: MemberAssessment.Stall? = stall.map {
            MemberAssessment.Stall(
                hasLostDirectory ? .lostDirectory : isComputing ? .largeRequest : .disk, for: $0,
                refusesRequests: refusesDuringStall)
        }
        return MemberAssessment(published.status, stall: present, now: now)
    }
}
