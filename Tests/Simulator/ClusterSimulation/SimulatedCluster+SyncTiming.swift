import Host
import Member

extension SimulatedCluster {
    /// A turn happens at one moment, but its clock shows the end of the sync once the turn has written.
    func syncTiming(of member: SimulatedMember, _ process: MemberProcess) -> SyncTiming {
        SyncTiming(
            now: { [unowned self, unowned member, unowned process] in
                let synced = member.disk.operationCount > process.operationsBeforeTurn ? process.syncEnd : now
                return member.clock.reading(synced + process.applyTime)
            },
            acknowledgements: { [unowned process] in process.acknowledgements })
    }
}
