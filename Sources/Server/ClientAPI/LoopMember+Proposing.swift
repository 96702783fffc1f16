import EtcdAPI
import GRPC
import Member
import StateMachine

/// Proposing for a call.
extension LoopMember {
    /// Proposes a request as it was understood, not in the bytes that it came in: what is in the log nobody can refuse any more, so no byte
    /// gets there that a member might not be able to read.
    ///
    /// With `stream`, the proposal is charged to its connection, withdrawn if the call ends while it is still queued, and resent if it is lost.
    func propose(
        _ request: InternalRaftRequest.Request, by caller: Caller, for stream: GRPCStream? = nil, afterCompaction: Bool = false,
        awaitsOutcome: Bool = false, _ completion: @escaping Completion
    ) {
        let id = nextRequestID()
        let header = RequestHeader(id: id, username: caller.user, authRevision: caller.authRevision)
        let payload = InternalRaftRequest(header: header, request: request).encoded()
        guard payload.count <= longestProposal else { return completion(.refused(.requestTooLarge)) }
        var origin = ProposalOrigin(caller, stream)
        origin.isUrgent = request.kind == .leaseRevoke || request.kind == .alarm
        origin.awaitsOutcome = awaitsOutcome
        origin.quotaCost = Quota.cost(ofPutsIn: request)
        let command = MemberCommand.propose(payload: payload, id: id, afterCompaction: afterCompaction)
        submit(command, for: stream, holding: payload.count, origin: origin) { [self] answer in
            // These requests read two keys at most.
            guard case .applied(let reply) = answer else { return completion(answer) }
            do { completion(.applied(try reply.completed())) } catch {
                port.fail("\(error)")
                completion(.refused(.stopped))
            }
        }
    }

    /// The same for whoever makes a call, which ends here if that is not clear.
    func propose(
        _ request: InternalRaftRequest.Request, for stream: GRPCStream, afterCompaction: Bool = false,
        _ completion: @escaping Completion
    ) {
        do throws(EtcdError) {
            propose(request, by: try caller(of: stream), for: stream, afterCompaction: afterCompaction, completion)
        } catch {
            stream.refuse(error)
        }
    }

    /// For a request that no client has made. It has no user.
    public func proposeAsMember(_ request: InternalRaftRequest.Request, _ completion: @escaping Completion) {
        propose(request, by: .nobody, completion)
    }

    /// A write over the quota is refused before it costs the cluster anything, and the alarm is raised that tells everybody.
    func whyNoRoom(for cost: Int) -> EtcdError? {
        let published: Published = published
        guard cost > 0, let quota = published.status.quota, published.status.pageFileSizeInUse + Int64(cost) >= quota else {
            return nil
        }
        if !published.hasNoSpaceAlarm {
            propose(.alarm(AlarmRequest(action: .activate, memberID: published.status.memberID, alarm: .nospace)), by: .nobody) {
                _ in
            }
        }
        return .noSpace
    }
}

extension ProposalOrigin {
    /// A client is a user, or else a connection.
    init(_ caller: Caller, _ stream: GRPCStream?, extraCost: Int = 0) {
        let connection = stream?.connectionKey ?? 0
        self.init(client: caller.user.isEmpty ? connection : caller.user.hashValue, extraCost: extraCost)
    }
}
