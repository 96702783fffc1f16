import Bytes
import ClientAPI
import EtcdAPI
import HTTP
import Host
import Member
import MemberControl
import NIOCore
import PeerTransport
import Raft
import Records
import Synchronization

/// Puts to the leader what a follower cannot answer, over the leader's peer port as etcd does: `/leases`, `/leases/internal`,
/// `/members/promote/ID`; and the routes of ``CoordinationService``.
final class LeaderQuestions: Sendable {
    /// Between two attempts: the leader may be changing.
    private static let pause = TimeAmount.milliseconds(50)
    /// For how long a leader is known to take renewals one by one: another program may follow it under the same id.
    private static let memory = TimeAmount.seconds(10)
    /// Half of the connections that are kept, which leaves room for other requests.
    private static let singleRenewalsAtATime = PeerHTTPClient.keptConnections / 2
    private static let protobuf: [HTTPField] = [HTTPField("content-type", "application/protobuf")]

    private let network: PeerNetwork
    private let memberID: MemberID
    private let timeout: Duration
    private let identity: [HTTPField]
    private let oneByOne = Mutex<(leader: MemberID, end: NIODeadline)?>(nil)
    private let singleRenewals: NIOLoopBoundBox<SingleRenewals>

    init(_ network: PeerNetwork, _ settings: MemberSettings) {
        self.network = network
        memberID = settings.memberID
        timeout = settings.requestTimeout.duration
        identity = CoordinationService.identity(settings)
        singleRenewals = .makeBoxSendingValue(
            SingleRenewals(concurrency: Self.singleRenewalsAtATime), eventLoop: network.eventLoop)
    }

    /// Leases in one request where the leader takes that, which only Quorate does.
    func renew(_ leases: [Int64], _ status: MemberStatus) -> EventLoopFuture<[MemberAnswer]> {
        let known = oneByOne.withLock { $0 }
        guard leases.count > 1, let leader = leader(status), known?.leader != leader.id || known.map({ $0.end < .now() }) == true
        else { return renewOneByOne(leases, status) }
        let eventLoop = network.eventLoop
        let batch = network.request(
            "POST", PeerRenewals.path, to: leader, Self.protobuf, body: PeerRenewals.request(leases), timeout: timeout)
        return batch.flatMap { [self] response in
            if response.status == 200, let answers = PeerRenewals.answers(inResponse: response.body, count: leases.count) {
                return eventLoop.makeSucceededFuture(answers)
            }
            oneByOne.withLock { $0 = (leader.id, .now() + LeaderQuestions.memory) }
            return renewOneByOne(leases, status)
        }.flatMapErrorThrowing { error in leases.map { _ in LeaderQuestions.refusal(error, isIdempotent: true) } }
    }

    private func renewOneByOne(_ leases: [Int64], _ status: MemberStatus) -> EventLoopFuture<[MemberAnswer]> {
        network.eventLoop.flatSubmit { [self] in
            singleRenewals.value.renew(leases, on: network.eventLoop) { [self] in ask(.renewLease($0), status) }
        }
    }

    /// One attempt: the answer of the member that `status` says leads. A refusal for want of a leader may be asked again.
    func ask(_ question: LeaderQuestion, _ status: MemberStatus) -> EventLoopFuture<MemberAnswer> {
        let eventLoop = network.eventLoop
        guard let leader = leader(status) else {
            return eventLoop.scheduleTask(in: LeaderQuestions.pause) { .refused(.noLeader) }.futureResult
        }
        let body = question.body
        let response = network.request(
            question == .clusterHealth ? "GET" : "POST", question.path, to: leader,
            question.isProtobuf ? Self.protobuf : identity,
            body: body, timeout: timeout, isIdempotent: question.isIdempotent)
        return response.map { question.answer($0) }.flatMapErrorThrowing {
            LeaderQuestions.refusal($0, isIdempotent: question.isIdempotent)
        }.flatMap { answer in
            // A leader that has gone refuses at once, and all who ask would do nothing else until there is another.
            guard case .refused(.noLeader) = answer else { return eventLoop.makeSucceededFuture(answer) }
            return eventLoop.scheduleTask(in: LeaderQuestions.pause) { answer }.futureResult
        }
    }

    /// nil where there is none, or it is this member.
    private func leader(_ status: MemberStatus) -> MemberRecord? {
        status.membership.members.first { $0.id == status.leader && $0.id != memberID }
    }

    /// The caller retries after `noLeader`, so a request that may have taken effect gets that error only if it is idempotent.
    private static func refusal(_ error: any Error, isIdempotent: Bool) -> MemberAnswer {
        if case PeerRequestError.timeout = error { return .refused(.timeout) }
        let mayHaveBeenProcessed = (error as? PeerRequestError)?.mayHaveBeenProcessed ?? true
        return .refused(isIdempotent || !mayHaveBeenProcessed ? .noLeader : .timeoutDueToConnectionLost)
    }
}

extension LeaderQuestion {
    /// A second promotion is rejected with "can only promote a learner member", which would hide that the first one succeeded.
    fileprivate var isIdempotent: Bool {
        switch self {
        case .renewLease, .leaseTimeToLive, .clusterHealth, .autoPromote, .restartPermit, .seat: true
        case .promote: false
        }
    }

    fileprivate var isProtobuf: Bool {
        switch self {
        case .renewLease, .leaseTimeToLive: true
        case .promote, .clusterHealth, .autoPromote, .restartPermit, .seat: false
        }
    }

    fileprivate var path: String {
        switch self {
        case .renewLease: "/leases"
        case .leaseTimeToLive: "/leases/internal"
        case .promote(let id): "/members/promote/\(id)"
        case .clusterHealth: ClusterHealth.path
        case .autoPromote(_, let allowsTwoVoters):
            CoordinationService.promotionPath + (allowsTwoVoters ? "?" + CoordinationService.twoVotersQuery : "")
        case .restartPermit: CoordinationService.permitPath
        case .seat: SeatRequest.peerPath
        }
    }

    fileprivate var body: [UInt8] {
        switch self {
        case .renewLease(let id): LeaseKeepAliveRequest(id: id).encoded()
        case .leaseTimeToLive(let id, let keys):
            LeaseInternalRequest(leaseTimeToLiveRequest: LeaseTimeToLiveRequest(id: id, keys: keys)).encoded()
        case .seat(let request): request.json
        case .promote, .clusterHealth, .autoPromote, .restartPermit: []
        }
    }

    fileprivate func answer(_ response: HTTPResponse) -> MemberAnswer {
        switch self {
        case .promote: return promotion(response)
        case .autoPromote, .restartPermit: return CoordinationService.answer(in: response)
        case .seat where response.status == 404: return .deferred(.unsupported)
        case .seat:
            let result: SeatResponse = SeatResponse(status: response.status, body: response.body)
            if case .unavailable = result { return .refused(.noLeader) }
            return .seat(result)
        // etcd, and Quorate before it reported health: there is nothing to ask again.
        case .clusterHealth where response.status == 404: return .done
        case .clusterHealth:
            let report = response.status == 200 ? ClusterHealth(decodingJSON: response.body) : nil
            return report.map(MemberAnswer.clusterHealth) ?? .refused(.noLeader)
        case .renewLease, .leaseTimeToLive: break
        }
        switch response.status {
        case 200: break
        case 404: return .refused(.leaseNotFound)
        case 408: return .refused(.timeout)
        default: return .refused(.noLeader)
        }
        if case .renewLease(let id) = self {
            guard let answer = try? LeaseKeepAliveResponse(decoding: response.body), answer.id == id else {
                return .refused(.noLeader)
            }
            return .leaseRenewed(ttl: answer.ttl)
        }
        guard let answer = (try? LeaseInternalResponse(decoding: response.body))?.leaseTimeToLiveResponse else {
            return .refused(.noLeader)
        }
        return .leaseTimes(remaining: answer.ttl, granted: answer.grantedTTL, keys: answer.keys)
    }

    private func promotion(_ response: HTTPResponse) -> MemberAnswer {
        let text = response.text
        switch response.status {
        case 200:
            guard let members = try? MemberRecord.list(decodingJSON: response.body) else { return .refused(.timeout) }
            return .members(members)
        case 404: return .refused(.memberNotFound)
        case 408: return .refused(.timeout)
        case 412: return .refused(text.contains("in sync") ? .learnerNotReady : .memberNotLearner)
        // The leader may have proposed the change before it stopped.
        case 503 where text.contains(EtcdError.stopped.message): return .refused(.stopped)
        case 503 where text.contains("started members"): return .refused(.memberNotEnoughStarted)
        case 503 where text.contains(EtcdError.unhealthy.message): return .refused(.unhealthy)
        default: return .refused(.noLeader)
        }
    }
}
