import Bytes
import EtcdAPI
import Host
import MVCC
import Raft
import Records

/// The outcome of one applied entry.
public struct Applied: Sendable {
    /// The id its proposer waits for; 0 when nobody can.
    public var requestID: UInt64 = 0
    /// nil when nothing was applied to the store.
    public var request: AppliedRequest?
    public var reply: ApplyReply?
    public var effects: [ApplyEffect] = []
    /// Seconds a lease was granted for.
    public var grantedTTL: Int64?

    public init() {}
}

/// What an entry asked for.
public enum AppliedRequest: Equatable, Sendable {
    /// As releases up to 3.5 write about members and versions.
    case bareV2
    case request(InternalRaftRequest.Kind)
}

extension StateMachine {
    /// Applies a committed normal entry. Entries up to ``appliedIndex`` have been applied to the store before a restart:
    /// of those only membership is taken.
    ///
    /// - Parameter isAwaited: Whether a client of this member waits for the request with this id. Otherwise the reply has no key-values.
    public func apply(_ entry: Entry, now: Instant, isAwaited: (UInt64) -> Bool) throws(ApplyFailure) -> Applied {
        let applied = try outcome(of: entry, now: now, isAwaited)
        advance(entry.index, entry.term)
        return applied
    }

    private func outcome(of entry: Entry, now: Instant, _ isAwaited: (UInt64) -> Bool) throws(ApplyFailure) -> Applied {
        var applied = Applied()
        if entry.data.isEmpty { return applied }
        guard let content = decode(entry) else {
            try applyBareV2(entry, &applied)
            applied.request = .bareV2
            return applied
        }
        applied.requestID = content.id != 0 ? content.id : content.header?.id ?? 0
        let isNew = entry.index > appliedIndex
        guard let request = content.request else {
            guard isNew else { return applied }
            throw .entry(UnappliableEntry(index: entry.index, reason: "a request of unknown kind: field \(content.unknownField)"))
        }
        guard isNew || request.kind.concern == .membership else { return applied }
        if isNew {
            applied.request = .request(request.kind)
            appliedTerm = entry.term
        }
        if let refusal = refusal(of: request, content.header) {
            applied.reply = .refused(refusal)
            return applied
        }
        let rows = isAwaited(applied.requestID) ? ResponseRows(inlineBytes: settings.inlineResponseBytes) : nil
        try carryOut(request, of: entry, now: now, rows, &applied)
        if case .refused(.noSpace)? = applied.reply, !alarms.isRaised(.nospace) { applied.effects.append(.raiseNoSpace) }
        return applied
    }

    private func refusal(of request: InternalRaftRequest.Request, _ header: RequestHeader?) -> EtcdError? {
        if alarms.isRaised(.corrupt), request.kind.isStoppedByCorruption { return .corrupt }
        return authentication.isEnabled && !forgetsPermissions ? refusal(of: request, by: header ?? RequestHeader()) : nil
    }

    /// Every kind of request has its line here: one that is forgotten does not compile.
    private func carryOut(
        _ request: InternalRaftRequest.Request, of entry: Entry, now: Instant, _ rows: ResponseRows?,
        _ applied: inout Applied
    ) throws(ApplyFailure) {
        switch request {
        case .put(let put): applied.reply = try storing { () throws(StoreError) in try self.put(put, rows) }
        case .txn(let transaction):
            applied.reply = try storing { () throws(StoreError) in try self.transaction(transaction, rows) }
        case .deleteRange(let delete): applied.reply = try storing { () throws(StoreError) in try deleteRange(delete, rows) }
        // Only a member of etcd puts a range into the log, so nobody waits for it here.
        case .range: applied.reply = .response([])
        case .compaction(let compaction): applied.reply = try storing { () throws(StoreError) in try compact(compaction) }
        case .leaseGrant(let grant):
            applied.reply = self.grant(grant, now: now)
            if case .response? = applied.reply { applied.grantedTTL = grant.ttl }
        case .leaseRevoke(let revoke): applied.reply = try storing { () throws(StoreError) in try self.revoke(revoke) }
        case .leaseCheckpoint(let checkpoint):
            applied.reply = self.checkpoint(checkpoint)
            applied.effects.append(.checkpointsApplied)
        case .alarm(let alarm): applied.reply = self.alarm(alarm, &applied.effects)
        case .authEnable: applied.reply = answer(enableAuthentication(&applied.effects))
        case .authDisable: applied.reply = answer(disableAuthentication(&applied.effects))
        case .authenticate(let login): applied.reply = self.login(login, &applied.effects)
        case .authUserAdd(let add): applied.reply = answer(try addUser(add, at: entry.index))
        case .authUserDelete(let delete): applied.reply = answer(deleteUser(delete.name, &applied.effects))
        case .authUserChangePassword(let change):
            applied.reply = answer(try changePassword(change, at: entry.index, &applied.effects))
        case .authUserGrantRole(let grant): applied.reply = answer(grantRole(grant.role, to: grant.user))
        case .authUserRevokeRole(let revoke): applied.reply = answer(revokeRole(revoke.role, from: revoke.name))
        case .authRoleAdd(let add): applied.reply = answer(addRole(add.name))
        case .authRoleDelete(let delete): applied.reply = answer(deleteRole(delete.role))
        case .authRoleGrantPermission(let grant): applied.reply = answer(grantPermission(grant))
        case .authRoleRevokePermission(let revoke): applied.reply = answer(revokePermission(revoke))
        // What members are asked is answered from the state they publish. A question is in the log only where a member of etcd put it there,
        // and then nobody waits for the answer here.
        case .authStatus, .authUserGet, .authUserList, .authRoleGet, .authRoleList: applied.reply = answer(nil)
        case .clusterVersionSet(let set): try setClusterVersion(set.ver, of: entry, &applied)
        case .clusterMemberAttrSet(let set):
            setAttributes(
                set.memberID, name: set.memberAttributes?.name ?? "", clientURLs: set.memberAttributes?.clientUrls ?? [],
                isNew: entry.index > appliedIndex)
            if entry.index > appliedIndex {
                applied.effects.append(.attributesPublished(by: set.memberID, claimsLockKeys: set.claimsLockKeys))
            }
            applied.reply = .response([])
        case .downgradeInfoSet(let set):
            _ = changeMembership(stored: entry.index > appliedIndex) {
                $0.setDowngrade(DowngradeRecord(targetVersion: set.enabled ? set.ver : "", isEnabled: set.enabled))
            }
            applied.reply = .response([])
        case .downgradeVersionTest: applied.reply = .response([])
        }
    }

    private func storing<Value>(_ body: () throws(StoreError) -> Value) throws(ApplyFailure) -> Value {
        do throws(StoreError) { return try body() } catch { throw .store(error) }
    }

    func advance(_ index: UInt64, _ term: UInt64) {
        if index > appliedIndex {
            appliedIndex = index
            appliedTerm = term
        }
    }

    /// nil when the entry is one of the bare v2 requests, which do not parse as an InternalRaftRequest.
    private func decode(_ entry: Entry) -> InternalRaftRequest? {
        entry.data.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            return try? InternalRaftRequest(decoding: &reader)
        }
    }

    private func applyBareV2(_ entry: Entry, _ applied: inout Applied) throws(ApplyFailure) {
        do throws(UnappliableEntry) {
            guard let request = try? V2Request(decoding: entry.data) else {
                throw UnappliableEntry(index: entry.index, reason: "neither a v3 request nor a v2 one")
            }
            applied.effects = try applyV2(request, index: entry.index)
            applied.requestID = request.id
            applied.reply = .response([])
        } catch {
            throw .entry(error)
        }
    }

    private func setClusterVersion(_ text: String, of entry: Entry, _ applied: inout Applied) throws(ApplyFailure) {
        guard let version = try? ClusterVersion(parsing: text) else {
            throw .entry(UnappliableEntry(index: entry.index, reason: "cluster version \"\(text)\""))
        }
        _ = changeMembership(stored: entry.index > appliedIndex) { $0.setClusterVersion(version) }
        applied.effects.append(.clusterVersionChanged)
        applied.reply = .response([])
    }

    private func compact(_ request: CompactionRequest) throws(StoreError) -> ApplyReply {
        do throws(StoreError) { try store.compact(at: request.revision) } catch .compacted {
            return .refused(.compacted)
        } catch .futureRevision {
            return .refused(.futureRevision)
        }
        return respond { CompactionResponse(header: header).encode(into: &$0) }
    }
}

extension InternalRaftRequest.Kind {
    /// While somebody's data is known to be corrupt nothing changes keys or ends leases, on any member alike: etcd's corrupt applier
    /// refuses these and no others. Renewals, checkpoints, alarms, users and membership go on.
    fileprivate var isStoppedByCorruption: Bool { concern == .keys || self == .leaseGrant || self == .leaseRevoke }
}

/// Why an entry could not be applied; final for the member.
public enum ApplyFailure: Error, Equatable, Sendable {
    case entry(UnappliableEntry)
    case store(StoreError)
}
