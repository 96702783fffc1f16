import ClusterAccess
import CommandLine
import EtcdAPI
import EtcdClient
import LinuxHost
import Member
import Records

/// Gets the seat for the successor of a stopped member. The leader takes the steps, unless the endpoint is etcd or an earlier release.
struct RepairSeat {
    /// How long refusals that pass by themselves are retried: etcd reports `unhealthy cluster` for 5 s after a member has connected.
    private static let retryTime: Duration = .seconds(30)

    private let request: SeatRequest
    private let old: UInt64
    private let client: ClusterClient

    /// Changes nothing, and throws if the replacement could not be completed.
    init(checking record: ReplacementRecord, _ client: ClusterClient) throws(CommandFailure) {
        request = record.seatRequest(.command, random: SystemRandom.number())
        old = record.oldID
        self.client = client
        do throws(CommandFailure) {
            let isSupported: Bool = try retrying { () throws(ClientFailure) in try send(isCheck: true) != nil }
            if !isSupported { try checkWithEtcdAPI() }
        } catch { throw CommandFailure("\(error). Nothing was changed") }
    }

    /// - Returns: the successor's ID, and the members with it.
    func take() throws(CommandFailure) -> (id: UInt64, members: [MemberRecord]) {
        let id: UInt64 = try retrying { () throws(ClientFailure) in
            if let id = try send(isCheck: false) { id } else { try stepWithEtcdAPI() }
        }
        return (id, try retrying(members))
    }

    /// nil if the endpoint lacks the call.
    private func send(isCheck: Bool) throws(ClientFailure) -> UInt64? {
        var call: MemberReplaceRequest = MemberReplaceRequest()
        call.old = old
        call.new = request.new
        call.peerURLs = request.peerURLs
        call.isCheck = isCheck
        do { return try client.ask(call).member } catch {
            guard error.refusal?.code == .unimplemented else { throw error }
            return nil
        }
    }

    private func members() throws(ClientFailure) -> [MemberRecord] {
        try client.ask(MemberListRequest(linearizable: true)).members.map(MemberRecord.init)
    }

    /// Repeats the step until it returns a value.
    private func retrying<Value>(_ step: () throws(ClientFailure) -> Value?) throws(CommandFailure) -> Value {
        let deadline: ContinuousClock.Instant = .now + Self.retryTime
        var problem: String = "the member list does not show the change"
        while ContinuousClock.now < deadline {
            do { if let value = try step() { return value } } catch {
                problem = error.description
                // The last two mean that an earlier request took effect after all.
                guard
                    error.mayPass || error.refusal?.code == .aborted || error.isRefusal(.memberNotFound)
                        || error.isRefusal(.peerURLExist)
                else { break }
                client.sleep(.milliseconds(300))
            }
        }
        throw CommandFailure("cannot change the cluster membership: \(problem)")
    }

    // MARK: with etcd's API

    private func checkWithEtcdAPI() throws(CommandFailure) {
        // The cluster would choose the successor's ID, which would not mark a standby.
        guard !MemberIdentity.isStandbyID(request.new) else {
            throw CommandFailure(
                "member \(hexadecimal(old)) is a standby, which the endpoint's release cannot replace: upgrade it")
        }
        guard let other = occupant(in: try retrying(members)), !other.isLearner || !other.name.isEmpty else { return }
        throw CommandFailure("member \(other.label) has this member's peer URLs, and is not a new learner: remove it first")
    }

    private func occupant(in members: [MemberRecord]) -> MemberRecord? {
        members.first { $0.id != old && $0.peerURLs.contains(where: request.peerURLs.contains) }
    }

    /// The step follows from the member list, so a request whose outcome is unknown is never repeated blindly.
    private func stepWithEtcdAPI() throws(ClientFailure) -> UInt64? {
        let members: [MemberRecord] = try members()
        if members.contains(where: { $0.id == old }) {
            _ = try client.ask(MemberRemoveRequest(id: old))
        } else if let learner = occupant(in: members), learner.isLearner, learner.name.isEmpty {
            // These leaders never clear the alarms of a removed member.
            for alarm in try client.ask(AlarmRequest(action: .get)).alarms where alarm.memberID == old {
                _ = try client.ask(AlarmRequest(action: .deactivate, memberID: old, alarm: alarm.alarm))
            }
            return learner.id
        } else {
            _ = try client.ask(MemberAddRequest(peerURLs: request.peerURLs, isLearner: true))
        }
        return nil
    }
}
