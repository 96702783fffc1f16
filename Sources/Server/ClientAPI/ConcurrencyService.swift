import Bytes
import EtcdAPI
import GRPC
import MVCC
import Member
import StateMachine
import Watch

/// `v3lockpb.Lock` and `v3electionpb.Election`. Whoever wants a lock or to lead creates the key NAME/LEASE; the oldest key of NAME/ has it.
/// Source: `client/v3/concurrency` of etcd 3.7.1, which etcd's members run inside themselves.
final class ConcurrencyService {
    /// Seconds of the lease that a call without one gets.
    static let leaseSeconds: Int64 = 60

    let member: LoopMember
    let watches: WatchService
    private var followers: [ByteText: PrefixFollower] = [:]
    private lazy var unlocks = UnaryHandler(UnlockRequest.self) { [unowned self] in unlock($0, $1) }
    private lazy var proclamations = UnaryHandler(ProclaimRequest.self) { [unowned self] in proclaim($0, $1) }
    private lazy var resignations = UnaryHandler(ResignRequest.self) { [unowned self] in resign($0, $1) }
    private lazy var leaders = UnaryHandler(LeaderRequest.self) { [unowned self] in leader($0, $1) }

    init(_ member: LoopMember, _ watches: WatchService) {
        self.member = member
        self.watches = watches
    }

    /// nil for procedures of other services.
    func handler(_ procedure: Procedure) -> (any GRPCStreamHandler)? {
        switch procedure {
        case .lock, .electionCampaign: CandidateCall(self, isCampaign: procedure == .electionCampaign)
        case .electionObserve: ObservingCall(self)
        case .lockUnlock: unlocks
        case .electionProclaim: proclamations
        case .electionResign: resignations
        case .electionLeader: leaders
        default: nil
        }
    }

    // MARK: Followers

    /// The follower of a prefix, for as long as somebody waits there: see ``release(_:)``. nil if the call has ended
    /// because the keys of the prefix do not fit into its connection's quota.
    func follower(of prefix: [UInt8], for stream: GRPCStream) throws -> PrefixFollower? {
        if let follower = followers[ByteText(prefix)] { return follower }
        guard let quota = watches.quota(of: stream) else { return nil }
        let follower = PrefixFollower(prefix, member, watches)
        try follower.begin()
        if let refusal = follower.charge(to: quota) {
            follower.end()
            stream.exhaust(refusal)
            return nil
        }
        followers[ByteText(prefix)] = follower
        return follower
    }

    func release(_ follower: PrefixFollower) {
        guard follower.isIdle, followers[ByteText(follower.prefix)] === follower else { return }
        followers[ByteText(follower.prefix)] = nil
        followers.shrinkIfSparse()
        follower.end()
    }

    /// What a waiting call is charged; it is released when the last reference goes.
    final class Reservation {
        private let quota: WatchQuota
        private let bytes: Int

        fileprivate init(_ quota: WatchQuota, _ bytes: Int) {
            self.quota = quota
            self.bytes = bytes
        }

        deinit { quota.add(-bytes) }
    }

    /// nil if the call has ended because its connection holds too much.
    func reserve(name: [UInt8], value: [UInt8] = [], for stream: GRPCStream) -> Reservation? {
        guard let quota = watches.quota(of: stream) else { return nil }
        // The call may have a follower and a watcher of its own. They and its key each hold the name.
        let bytes = 2048 + 5 * name.count + value.count
        guard let refusal = quota.reserve(bytes, for: "lock and election calls") else { return Reservation(quota, bytes) }
        stream.exhaust(refusal)
        return nil
    }

    // MARK: Requests inside the member

    /// Whose lease is 0 gets one that ends if nobody renews it.
    func withLease(_ lease: Int64, _ caller: Caller, _ stream: GRPCStream, _ body: @escaping (Int64) -> Void) {
        guard lease == 0 else { return body(lease) }
        member.whenUserExists(caller, stream, otherwise: stream.fail) { [member] in
            let id = Int64(bitPattern: member.nextRequestID() & 0x7fff_ffff_ffff_ffff)
            member.propose(.leaseGrant(LeaseGrantRequest(ttl: Self.leaseSeconds, id: id)), by: caller, for: stream) { answer in
                guard case .applied(.response) = answer else { return stream.fail(answer) }
                body(id)
            }
        }
    }

    /// - Parameters:
    ///   - withoutLease: what the call is told in place of "lease not found".
    ///   - awaitsOutcome: `body` is also called if the transaction is applied after the call has failed.
    func transact(
        _ transaction: TxnRequest, _ caller: Caller, _ stream: GRPCStream, withoutLease: String? = nil,
        awaitsOutcome: Bool = false, _ body: @escaping (TxnResponse) -> Void
    ) {
        do throws(EtcdError) { try RequestCheck.transaction(transaction, limit: 1) } catch { return stream.fail(error) }
        guard isIdentified(caller, stream) else { return }
        member.propose(.txn(transaction), by: caller, for: stream, awaitsOutcome: awaitsOutcome) { answer in
            if let withoutLease, case .applied(.refused(.leaseNotFound)) = answer { return stream.fail(withoutLease) }
            guard case .applied(.response(let bytes)) = answer, let response = try? TxnResponse(decoding: bytes) else {
                return stream.fail(answer)
            }
            body(response)
        }
    }

    /// Otherwise the call ends. Its entry would be refused when applied, and no tenant's limit would cover it.
    private func isIdentified(_ caller: Caller, _ stream: GRPCStream) -> Bool {
        guard member.published.hasUsers, caller.user.isEmpty else { return true }
        stream.fail(caller == .nobody ? EtcdError.userEmpty : .permissionDenied)
        return false
    }

    private func unlock(_ request: UnlockRequest, _ stream: GRPCStream) {
        guard let caller = stream.callerOrFailure(member) else { return }
        guard !request.key.isEmpty else { return stream.fail(.emptyKey) }
        guard isIdentified(caller, stream) else { return }
        member.propose(.deleteRange(DeleteRangeRequest(key: request.key)), by: caller, for: stream) { answer in
            guard case .applied(.response(let bytes)) = answer, let response = try? DeleteRangeResponse(decoding: bytes) else {
                return stream.fail(answer)
            }
            stream.answer(UnlockResponse(header: response.header))
        }
    }

    // MARK: Elections

    private static let missingLeader = "\"leader\" field must be provided"
    static let notLeader = "election: not leader"

    private func proclaim(_ request: ProclaimRequest, _ stream: GRPCStream) {
        guard let leader = request.leader else { return stream.fail(Self.missingLeader) }
        guard let caller = stream.callerOrFailure(member) else { return }
        withLease(leader.lease, caller, stream) { [unowned self] lease in
            let put = PutRequest(key: leader.key, value: request.value, lease: lease)
            transact(.ifCreated(leader.key, at: leader.rev, .requestPut(put)), caller, stream) { response in
                guard response.succeeded else { return stream.fail(Self.notLeader) }
                stream.answer(ProclaimResponse(header: response.header))
            }
        }
    }

    private func resign(_ request: ResignRequest, _ stream: GRPCStream) {
        guard let leader = request.leader else { return stream.fail(Self.missingLeader) }
        guard let caller = stream.callerOrFailure(member) else { return }
        transact(.deletion(of: leader.key, createdAt: leader.rev), caller, stream) { response in
            stream.answer(ResignResponse(header: response.header))
        }
    }

    private func leader(_ request: LeaderRequest, _ stream: GRPCStream) {
        member.whenReadable(serializable: false, stream) { [unowned self] in
            let prefix = request.name + [UInt8(ascii: "/")]
            member.inlineReads.run(for: stream, member) { [unowned self] in
                guard permitsReading(prefix, stream) else { return }
                do { try sendLeader(under: prefix, stream) } catch { member.refuse(stream, afterReading: error) }
            }
        }
    }

    private func sendLeader(under prefix: [UInt8], _ stream: GRPCStream) throws {
        guard let oldest = try member.candidates(under: prefix).places.min(by: { $0.created < $1.created }),
            let change = try member.lastChange(of: oldest)
        else { return stream.fail("election: no leader") }
        let header: ResponseHeader = member.headerWithRevision
        if let leader = try member.cachedKeyValue(at: change) { return stream.answer(LeaderResponse(header: header, kv: leader)) }
        member.read(for: stream, on: .cacheMisses, member.diskRead(ofKeyValueAt: change)) { [member] result in
            do { stream.answer(LeaderResponse(header: header, kv: try result.get())) } catch {
                member.refuse(stream, afterReading: error)
            }
        }
    }

    /// False where the call has ended because it may not read the keys of this prefix.
    func permitsReading(_ prefix: [UInt8], _ stream: GRPCStream) -> Bool {
        let end = LoopMember.end(ofPrefix: prefix)
        guard let reason = member.refusalOfReading(stream, { $0.refusal(.read, prefix, end) }) else { return true }
        stream.fail(reason)
        return false
    }

    /// The same for a call that has waited, and whose token may have expired meanwhile.
    func stillPermitsReading(_ prefix: [UInt8], _ caller: Caller, _ login: Login?, _ stream: GRPCStream) -> Bool {
        let table: AuthenticationTable = member.port.published.status.authentication
        guard table.isEnabled else { return true }
        if login?.hasEnded(in: table) == true {
            stream.finish(Login.ended)
            return false
        }
        let access = UserAccess(table, user: caller.user, revision: caller == .nobody ? 0 : table.revision)
        guard let reason = access.refusal(.read, prefix, LoopMember.end(ofPrefix: prefix)) else { return true }
        stream.fail(reason)
        return false
    }
}

extension GRPCStream {
    /// Ends a call of these services. etcd's members answer them by way of a client of their own, whose errors lose their codes.
    func fail(_ text: String) { finish(GRPCStatus(.unknown, text)) }
    func fail(_ error: EtcdError) { fail(error.message) }

    /// Ends a call for a limit that etcd does not have, so the code is kept.
    func exhaust(_ text: String) { finish(GRPCStatus(.resourceExhausted, text)) }

    func fail(_ answer: MemberAnswer) {
        switch answer {
        case .applied(.refused(let error)), .refused(let error), .inDoubt(let error): fail(error)
        default: fail("unexpected response type from the member")
        }
    }

    /// nil where the call has ended because nobody knows who makes it.
    func callerOrFailure(_ member: LoopMember) -> Caller? { lastingCallerOrFailure(member)?.caller }

    func lastingCallerOrFailure(_ member: LoopMember) -> (caller: Caller, login: Login?)? {
        do throws(EtcdError) { return try member.lastingCaller(of: self) } catch {
            fail(error)
            return nil
        }
    }
}
