import Activity
import Budget
import Bytes
import EtcdAPI
import GRPC
import Member
import StateMachine

/// `etcdserverpb.Lease`.
final class LeaseService {
    private static let leasesPerCheck: Int = 8192

    private let member: LoopMember
    /// Lists of leases and of their keys are built whole on the member's thread.
    private lazy var listing = FairLimiter(SharedThreads(count: 2), on: member.eventLoop)
    private(set) lazy var keepAlives: any GRPCStreamHandler = KeepAliveHandler(member)
    private lazy var grants = UnaryHandler(LeaseGrantRequest.self) { [unowned self] request, stream in
        asUser(stream) { [unowned self] in grant(request, stream) }
    }
    private lazy var revocations = UnaryHandler(LeaseRevokeRequest.self) { [unowned self] request, stream in
        asUser(stream) { [unowned self] in revoke(request, stream) }
    }
    private lazy var times = UnaryHandler(LeaseTimeToLiveRequest.self) { [unowned self] in timeToLive($0, $1) }
    private lazy var lists = UnaryHandler { [unowned self] in list($0, $1) }

    init(_ member: LoopMember) { self.member = member }

    func unary(_ procedure: Procedure) -> (any GRPCStreamHandler)? {
        switch procedure {
        case .leaseGrant: grants
        case .leaseRevoke: revocations
        case .leaseTimeToLive: times
        case .leaseLeases: lists
        default: nil
        }
    }

    private func asUser(_ stream: GRPCStream, _ body: @escaping () -> Void) {
        do throws(EtcdError) {
            member.whenUserExists(try member.caller(of: stream), stream, otherwise: stream.refuse, body)
        } catch { stream.refuse(error) }
    }

    private func grant(_ wanted: LeaseGrantRequest, _ stream: GRPCStream) {
        var request = wanted
        if let refusal = member.whyNoRoom(for: Quota.leaseOverhead) { return stream.refuse(refusal) }
        // It would be refused when it is applied, whether there is room for it or not.
        if member.published.hasNoSpaceAlarm { return stream.refuse(.noSpace) }
        // Without an id one is chosen here, the same on every member that applies the entry; only positive ones are given out.
        while request.id == 0 { request.id = Int64(bitPattern: member.nextRequestID() & 0x7fff_ffff_ffff_ffff) }
        member.propose(.leaseGrant(request), for: stream) { stream.answer($0) }
    }

    private func revoke(_ request: LeaseRevokeRequest, _ stream: GRPCStream) {
        let propose: () -> Void = { [member] in member.propose(.leaseRevoke(request), for: stream) { stream.answer($0) } }
        guard member.limitsWrites(of: stream) else { return propose() }
        member.whenCurrent(serializable: false, stream) { [member] in
            member.whenPermitted(.write, toKeysOf: [request.id], stream) {
                member.submit(.findLease(request.id)) { if case .done = $0 { propose() } else { stream.answer($0) } }
            }
        }
    }

    private func timeToLive(_ request: LeaseTimeToLiveRequest, _ stream: GRPCStream) {
        guard request.keys else { return tellTime(of: request, stream) }
        member.whenPermitted(.read, toKeysOf: [request.id], stream) { [unowned self] in
            listing.run(for: stream) { [unowned self] finished in tellTime(of: request, stream, finished: finished) }
        }
    }

    private func tellTime(of request: LeaseTimeToLiveRequest, _ stream: GRPCStream, finished: (() -> Void)? = nil) {
        member.submitToLeader(.leaseTimeToLive(request.id, keys: request.keys)) { [unowned self] answer in
            defer { finished?() }
            var response = LeaseTimeToLiveResponse(header: member.headerWithRevision, id: request.id)
            switch answer {
            case .leaseTimes(let remaining, let granted, let keys):
                response.ttl = remaining
                response.grantedTTL = granted
                response.keys = keys
            case .refused(.leaseNotFound): response.ttl = -1
            default: return stream.answer(answer)
            }
            stream.answer(response)
        }
    }

    private func list(_ message: UnsafeRawBufferPointer, _ stream: GRPCStream) {
        listing.run(for: stream) { [unowned self] finished in
            member.submit(.listLeases) { [unowned self] answer in
                defer { finished() }
                guard case .leases(let ids) = answer else { return stream.answer(answer) }
                whenReadable(ids[...], stream) { [unowned self] in
                    stream.answer(LeaseLeasesResponse(header: member.headerWithRevision, leases: ids.map { LeaseStatus(id: $0) }))
                }
            }
        }
    }

    /// The leases are checked in batches, so that other requests get turns of the member in between.
    private func whenReadable(_ ids: ArraySlice<Int64>, _ stream: GRPCStream, _ body: @escaping () -> Void) {
        member.whenPermitted(.read, toKeysOf: Array(ids.prefix(Self.leasesPerCheck)), stream) { [unowned self] in
            ids.count <= Self.leasesPerCheck ? body() : whenReadable(ids.dropFirst(Self.leasesPerCheck), stream, body)
        }
    }
}

/// `Lease.LeaseKeepAlive`: every message is answered by one, in order; a lease that is gone has 0 seconds left.
private final class KeepAliveHandler: GRPCStreamHandler {
    private static let longestQueue = 1 << 20

    private let member: LoopMember

    init(_ member: LoopMember) { self.member = member }

    func received(_ message: UnsafeRawBufferPointer, on stream: GRPCStream) {
        let request: LeaseKeepAliveRequest
        do { request = try LeaseKeepAliveRequest(decoding: message) } catch { return stream.refuseMalformed(error) }
        let progress = progress(of: stream)
        guard progress.waiting.count < KeepAliveHandler.longestQueue else { return stream.refuse(.tooManyRequests) }
        guard stream.reserve(Progress.bytesPerRenewal, for: "lease renewals") else { return }
        progress.waiting.append(request.id)
        goOn(progress, stream)
    }

    private func goOn(_ progress: Progress, _ stream: GRPCStream) {
        while let (number, id) = progress.next() {
            renew(id, stream) { [unowned self] response in
                progress.answered(number, response)
                while let response = progress.takeResponse() { stream.send { response.encode(into: &$0) } }
                if stream.isOpen { goOn(progress, stream) }
                if progress.isHalfClosed, progress.isIdle { stream.finish() }
            }
        }
    }

    private func renew(_ id: Int64, _ stream: GRPCStream, answered: @escaping (LeaseKeepAliveResponse) -> Void) {
        member.whenPermitted(.write, toKeysOf: [id], stream) { [unowned self] in ask(id, stream, answered: answered) }
    }

    private func ask(_ id: Int64, _ stream: GRPCStream, answered: @escaping (LeaseKeepAliveResponse) -> Void) {
        // Of before the renewal: one that a revocation follows must not be told at the revocation's revision.
        var response = LeaseKeepAliveResponse(header: member.headerWithRevision, id: id)
        member.renew(id) { answer in
            switch answer {
            case .leaseRenewed(let ttl):
                response.ttl = ttl
                stream.connection.map { $0.notes.renewed(lease: id, ttl: ttl, now: $0.eventLoop.now.uptimeNanoseconds) }
            case .refused(.leaseNotFound): response.ttl = 0
            case .refused(let error): return stream.refuse(error)
            default: return stream.answer(answer)
            }
            answered(response)
        }
    }

    var takesManyMessages: Bool { true }

    /// A client that sends no more still gets every answer it asked for.
    func halfClosed(_ stream: GRPCStream) {
        let progress = progress(of: stream)
        progress.isHalfClosed = true
        if progress.isIdle { stream.finish() }
    }

    private final class Progress {
        /// What one takes in the member's hands, so that a renewal that was accepted is never refused later.
        static let bytesPerRenewal = 128
        /// Renewals of one stream that the member may always have in hand. The others wait here, where each takes eight bytes: a client
        /// with many leases asks for all of them at once.
        private static let smallestWindow = 256
        /// A renewal may take a round trip to the leader, and another for a log entry. Its lease is safe only once the leader has it. So
        /// a connection with memory to spare gets a window this large, and is charged `extraBytes` for each renewal beyond the smallest.
        private static let largestWindow = 16_384
        private static let extraBytes = 384

        private let account: ClientAccount?
        /// A slice, so that taking the first is cheap.
        var waiting: ArraySlice<Int64> = []
        /// One for each renewal in the window, nil until the member has answered it. The first has the number `sentCount`.
        private var responses: ArraySlice<LeaseKeepAliveResponse?> = []
        private var sentCount = 0
        private var underWay: Int { responses.count }
        var isHalfClosed = false
        var isIdle: Bool { underWay == 0 && waiting.isEmpty }

        init(_ account: ClientAccount?) { self.account = account }
        deinit {
            let extra = max(0, underWay - Self.smallestWindow) * Self.extraBytes
            account?.add(-(underWay + waiting.count) * Self.bytesPerRenewal - extra)
        }

        /// The next lease to renew, if the window has room.
        func next() -> (number: Int, lease: Int64)? {
            guard !waiting.isEmpty else { return nil }
            if underWay >= Self.smallestWindow {
                guard underWay < Self.largestWindow, let account, !account.shouldSlowDown else { return nil }
                account.add(Self.extraBytes)
            }
            responses.append(nil)
            return (sentCount + underWay - 1, waiting.removeFirst())
        }

        func answered(_ number: Int, _ response: LeaseKeepAliveResponse) {
            responses[responses.startIndex + number - sentCount] = response
        }

        /// The oldest renewal's response, if it has one.
        func takeResponse() -> LeaseKeepAliveResponse? {
            guard case let response?? = responses.first else { return nil }
            responses.removeFirst()
            sentCount += 1
            account?.add(-Self.bytesPerRenewal - (underWay >= Self.smallestWindow ? Self.extraBytes : 0))
            // An idle stream is charged for nothing, so it must not keep a large window's buffer.
            if responses.isEmpty { responses = [] }
            return response
        }
    }

    private func progress(of stream: GRPCStream) -> Progress {
        if let progress = stream.userData as? Progress { return progress }
        let progress = Progress(stream.clientAccount)
        stream.userData = progress
        return progress
    }
}

extension LoopMember {
    /// Runs `body` if the caller may read or write all keys of these leases. Only the member's own thread knows them, and is asked only where
    /// the answer is open.
    func whenPermitted(
        _ access: AuthenticationTable.Access, toKeysOf leases: [Int64], _ stream: GRPCStream, _ body: @escaping () -> Void
    ) {
        let table = published.status.authentication
        guard table.isEnabled else { return body() }
        do throws(EtcdError) {
            let caller = try caller(of: stream)
            guard caller != .nobody else { throw .userEmpty }
            if table.refusalOfAdministration(caller.user) == nil { return body() }
            submit(.mayAccess(access, keysOfLeases: leases, user: caller.user, authRevision: caller.authRevision)) { answer in
                if case .done = answer { body() } else { stream.answer(answer) }
            }
        } catch {
            stream.refuse(error)
        }
    }

    /// Who answers, and the newest revision.
    var headerWithRevision: ResponseHeader {
        let published = published
        var header = published.status.header
        header.revision = published.view.currentRevision
        return header
    }

    /// Who answers, without a revision, as the cluster service has it.
    var header: ResponseHeader { published.status.header }
}
