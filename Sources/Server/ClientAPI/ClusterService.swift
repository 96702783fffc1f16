import Addresses
import EtcdAPI
import GRPC
import Member
import MemberControl
import NIOCore
import Records

/// `etcdserverpb.Cluster` and `quorate.Cluster`.
final class ClusterService {
    /// Between two looks for a leader.
    private static let pause = TimeAmount.milliseconds(100)
    /// Of a request with peer URLs. An empty URL takes two bytes in a message, and many times that while it is checked.
    private static let maximumRequestBytes: Int = 64 << 10

    private let member: LoopMember
    private lazy var additions = Self.handler(ofURLs: MemberAddRequest.self) { [unowned self] in add($0, $1) }
    private lazy var removals = UnaryHandler(MemberRemoveRequest.self) { [unowned self] in remove($0, $1) }
    private lazy var updates = Self.handler(ofURLs: MemberUpdateRequest.self) { [unowned self] in update($0, $1) }
    private lazy var promotions = UnaryHandler(MemberPromoteRequest.self) { [unowned self] in promote($0, $1) }
    private lazy var replacements: UnaryHandler = Self.handler(ofURLs: MemberReplaceRequest.self) { [unowned self] in
        replace($0, $1)
    }
    private lazy var lists = UnaryHandler(MemberListRequest.self) { [unowned self] in list($0, $1) }
    /// Seconds since 1970, which a new member's id is made of.
    private let wallSeconds: () -> Int64

    init(_ member: LoopMember, wallSeconds: @escaping () -> Int64) {
        self.member = member
        self.wallSeconds = wallSeconds
    }

    func handler(_ procedure: Procedure) -> (any GRPCStreamHandler)? {
        switch procedure {
        case .clusterMemberAdd: additions
        case .clusterMemberRemove: removals
        case .clusterMemberUpdate: updates
        case .clusterMemberPromote: promotions
        case .clusterMemberReplace: replacements
        case .clusterMemberList: lists
        default: nil
        }
    }

    private static func handler<Request: EtcdAPI.Message>(
        ofURLs type: Request.Type, _ body: @escaping (Request, GRPCStream) -> Void
    ) -> UnaryHandler {
        let decoding = UnaryHandler(type, body)
        return UnaryHandler { message, stream in
            guard message.count <= maximumRequestBytes else { return stream.refuse(.requestTooLarge) }
            decoding.received(message, on: stream)
        }
    }

    private func add(_ request: MemberAddRequest, _ stream: GRPCStream) {
        guard let urls = MemberURL.list(request.peerURLs) else { return stream.refuse(.memberBadURLs) }
        // Added members' ids hold the moment of the addition, so that none comes twice; the token stays empty, as in etcd.
        let id = MemberIdentity.memberID(peerURLs: urls, clusterToken: "", unixSeconds: wallSeconds())
        let added = MemberRecord(id: id, peerURLs: urls, isLearner: request.isLearner)
        change(.add(added), stream) { header, members in
            MemberAddResponse(header: header, member: ClusterMember(added), members: members)
        }
    }

    private func remove(_ request: MemberRemoveRequest, _ stream: GRPCStream) {
        change(.remove(request.id), stream) { MemberRemoveResponse(header: $0, members: $1) }
    }

    private func update(_ request: MemberUpdateRequest, _ stream: GRPCStream) {
        // etcd takes anything here, and its other members end at every start by what is no URL.
        guard MemberURL.list(request.peerURLs) != nil else { return stream.refuse(.memberBadURLs) }
        change(.update(request.id, peerURLs: request.peerURLs), stream) { MemberUpdateResponse(header: $0, members: $1) }
    }

    private func promote(_ request: MemberPromoteRequest, _ stream: GRPCStream) {
        member.submitToLeader(.promote(request.id)) { [unowned self] answer in
            guard case .members(let members) = answer else { return stream.answer(answer) }
            stream.answer(MemberPromoteResponse(header: member.header, members: members.map(ClusterMember.init)))
        }
    }

    private func replace(_ request: MemberReplaceRequest, _ stream: GRPCStream) {
        guard MemberURL.list(request.peerURLs) != nil else { return stream.refuse(.memberBadURLs) }
        guard request.new != 0, request.new != request.old else {
            return stream.finish(GRPCStatus(.invalidArgument, "the successor needs an ID of its own"))
        }
        let seat: SeatRequest = SeatRequest(.command, old: request.old, new: request.new, peerURLs: request.peerURLs)
        member.requestSeat(seat.checking(request.isCheck)) { result in
            guard stream.isOpen else { return }
            var response: MemberReplaceResponse = MemberReplaceResponse()
            switch result {
            case .deferred(let reason), .unavailable(let reason): return stream.finish(GRPCStatus(.aborted, reason))
            case .refused(let reason): return stream.finish(GRPCStatus(.failedPrecondition, reason))
            case .seated(let id): response.member = id
            case .proceed: break
            }
            stream.answer(response)
        }
    }

    private func change(
        _ request: MembershipRequest, leaderReport: ClusterHealth? = nil, _ stream: GRPCStream,
        response: @escaping (ResponseHeader, [ClusterMember]) -> some EtcdAPI.Message
    ) {
        member.submit(.changeMembership(request, leaderReport: leaderReport)) { [unowned self] answer in
            if case .refused(.notLeader) = answer, leaderReport == nil {
                return member.submitToLeader(.clusterHealth) { [unowned self] answer in
                    guard stream.isOpen else { return }
                    guard case .clusterHealth(let report) = answer else { return stream.answer(answer) }
                    change(request, leaderReport: report, stream, response: response)
                }
            }
            if case .refused(.noLeader) = answer, member.port.stall == nil, let eventLoop = stream.eventLoop {
                // It waits for a leader, for as long as its client does.
                eventLoop.assumeIsolated().scheduleTask(in: ClusterService.pause) { [weak self] in
                    guard let self, stream.isOpen else { return }
                    change(request, stream, response: response)
                    member.endBurst()
                }
                return
            }
            guard case .members(let members) = answer else { return stream.answer(answer) }
            stream.answer(response(member.header, members.map(ClusterMember.init)))
        }
    }

    private func list(_ request: MemberListRequest, _ stream: GRPCStream) {
        member.whenCurrent(serializable: !request.linearizable, stream) { [unowned self] in
            let members = member.published.status.membership.members
            stream.answer(MemberListResponse(header: member.header, members: members.map(ClusterMember.init)))
        }
    }
}

extension ClusterMember {
    init(_ record: MemberRecord) {
        self.init(
            id: record.id, name: record.name, peerURLs: record.peerURLs, clientURLs: record.clientURLs,
            isLearner: record.isLearner)
    }
}
