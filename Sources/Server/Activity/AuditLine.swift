import Bytes
import EtcdAPI
import Telemetry

extension Procedure {
    /// Writes, logins and administrative calls. Others are audited only if they are refused.
    var isAudited: Bool {
        switch self {
        case .kvRange, .kvRangeStream, .watch, .leaseKeepAlive, .leaseTimeToLive, .leaseLeases, .clusterMemberList,
            .maintenanceStatus, .maintenanceHash, .maintenanceHashKV, .authStatus, .authUserGet, .authUserList,
            .authRoleGet, .authRoleList, .electionLeader, .electionObserve, .healthCheck, .healthList, .healthWatch, .activity,
            .heartbeats:
            false
        default: true
        }
    }
}

/// Decides whether a call gets a line in the audit log, and what the line says.
enum AuditLine {
    /// Keys are cut unless their request may have changed them.
    private static let longestUnwrittenKey: Int = 1_024

    /// A client that gives up a read has not been refused.
    static func isRefusal(_ code: GRPCCode) -> Bool { code != .ok && code != .cancelled && code != .deadlineExceeded }

    /// nil if the call is not audited.
    /// - Parameter outcome: of its proposal, which counts even if the client has not waited for it.
    static func json(_ ended: FinishedCall, _ subject: RequestSubject, _ outcome: Result<WriteOutcome, EtcdError>?) -> JSON? {
        var call: FinishedCall = ended
        let written: WriteOutcome? = try? outcome?.get()
        if !isRefusal(call.code), call.code != .ok, let outcome, call.procedure != .lock, call.procedure != .electionCampaign {
            (call.code, call.error) = (.ok, nil)
            if case .failure(let error) = outcome { (call.code, call.error) = (error.code, error.message) }
        }
        if isProbe(call, subject) { return nil }
        var (operations, result) = (subject.operations, call.code.goName)
        if !isRefusal(call.code) {
            guard call.procedure.isAudited else { return nil }
            // Without an action it lists the alarms.
            if call.procedure == .maintenanceAlarm, subject.facts.allSatisfy({ $0.name != "action" || $0.value == "GET" }) {
                return nil
            }
            if call.procedure == .kvTxn {
                operations.removeAll { !$0.isWrite }
                // It only reads, or is empty, like the one with which a proxy keeps a token alive.
                if operations.isEmpty { return nil }
            }
        }
        if subject.hasKeys, operations.isEmpty { return nil }
        var fields: [JSON.Field] = subject.facts.map { JSON.Field($0.name, .string($0.value)) }
        switch (call.procedure, written) {
        case (.kvTxn, let written?):
            let executed: [RequestSubject.Operation] = operations.filter { $0.branchID.map(written.executed.contains) ?? false }
            if executed.isEmpty { result = "NotWritten" } else { operations = executed }
        case (.lock, let written?), (.electionCampaign, let written?), (.electionProclaim, let written?),
            (.electionResign, let written?):
            if written.number == 0, call.code == .ok { result = "NotWritten" }
        case (.kvDeleteRange, let written?), (.lockUnlock, let written?):
            fields.append(JSON.Field("deleted", .integer(written.number)))
        case (.leaseGrant, let written?):
            fields.removeAll { $0.name == "lease" }
            fields.append(JSON.Field("lease", .string(String(written.number, radix: 16))))
        default: break
        }
        let deletedNothing: Bool = [.kvDeleteRange, .lockUnlock].contains(call.procedure) && written?.number == 0
        let mayHaveWritten: Bool = outcome != nil && !deletedNothing
        return .presentFields([
            "time": .string(call.end.text), "user": .string(call.user), "certificate": .string(call.certificate),
            "address": .string(call.address), "method": .string(call.method),
            "keys": subject.hasKeys
                ? .array(operations.map { json($0, keyBytes: mayHaveWritten ? .max : longestUnwrittenKey) }) : nil,
            "omitted_keys": subject.omitted > 0 ? .count(subject.omitted) : nil,
            "details": fields.isEmpty ? nil : .object(fields),
            "revision": written.flatMap { $0.revision > 0 ? .count($0.revision) : nil }, "result": .string(result),
            "error": call.error.map { .string(String($0.prefix(256)).onOneLine) },
        ])
    }

    /// Proxies and monitors poll without credentials, and take the refusal as a sign of life.
    private static func isProbe(_ call: FinishedCall, _ subject: RequestSubject) -> Bool {
        guard call.user.isEmpty, call.code != .unauthenticated else { return false }
        switch call.procedure {
        case .maintenanceStatus, .clusterMemberList, .healthCheck, .healthList, .healthWatch: return true
        case .watch: return subject.operations.contains { $0.key == [0] && $0.rangeEnd.isEmpty }
        default: return false
        }
    }

    private static func json(_ operation: RequestSubject.Operation, keyBytes: Int) -> JSON {
        func text(_ key: [UInt8]) -> JSON { .string(KeyText.escaped(Array(key.prefix(keyBytes)))) }
        var fields: [JSON.Field] = [
            JSON.Field("op", .string(operation.kind.rawValue)), JSON.Field("key", text(operation.key)),
        ]
        if !operation.rangeEnd.isEmpty { fields.append(JSON.Field("range_end", text(operation.rangeEnd))) }
        for option in operation.options where option.name == "lease" {
            fields.append(JSON.Field("lease", .string(String(option.value, radix: 16))))
        }
        return .object(fields)
    }
}
