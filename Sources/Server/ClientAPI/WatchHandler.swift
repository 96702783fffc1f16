import Bytes
import EtcdAPI
import GRPC
import Member
import NIOCore
import StateMachine
import Tenants
import Watch

/// One watch stream.
final class WatchHandler: GRPCStreamHandler, StreamingWatchOutput {
    private unowned let service: WatchService
    private let member: LoopMember
    /// Who created the watchers. Its token may end: they go on as long as the user may read the keys.
    private var user: ByteText? {
        didSet {
            guard user != oldValue else { return }
            if let oldValue { service.permissions.remove(number, of: oldValue) }
            if let user { service.permissions.add(number, of: user) }
        }
    }
    private var login: Login?
    let call: GRPCStream
    let output: WatchCallOutput
    private var number: UInt64 = 0
    private(set) var stream: WatchStream?
    /// Whose limit the watchers count against, and how many of them do.
    private var counted: (tenant: Tenant, watchers: Int)?

    init(_ service: WatchService, _ call: GRPCStream) {
        self.service = service
        self.call = call
        let quota: WatchQuota? = service.quota(of: call)
        output = WatchCallOutput(call, quota?.account)
        member = service.member
        number = service.opened(self)
        stream = service.open(self, quota: quota)
        stream?.tenant = call.tenantKey
    }

    var isWritable: Bool { output.isWritable }
    var canReadAhead: Bool { output.canReadAhead }
    func send(_ encoded: UnsafeRawBufferPointer) { output.send(encoded) }
    func beginResponse(length: Int) { output.beginResponse(length: length) }
    func continueResponse(_ piece: UnsafeRawBufferPointer) { output.continueResponse(piece) }

    /// Not at once: closing the call enters the hub, which is the caller.
    func abort(reason: String) {
        service.eventLoop.assumeIsolated().execute { [call] in call.finish(GRPCStatus(.unavailable, reason)) }
    }

    func received(_ message: UnsafeRawBufferPointer, on call: GRPCStream) {
        guard stream != nil else { return }
        service.takeNewestState()
        if service.isKnownCorrupt { return call.refuse(.corrupt) }
        if output.isOverflowing { return call.finish(GRPCStatus(.unavailable, WatchHub.overflowReason)) }
        let request: WatchRequest
        do { request = try WatchRequest(decoding: message) } catch { return call.refuseMalformed(error) }
        var (refusal, exceededLimit): (EtcdError?, String?) = (nil, nil)
        if case .createRequest(let create) = request.requestUnion { refusal = self.refusal(of: create) }
        // A check may have found that the password has changed.
        guard let stream else { return }
        if case .createRequest(let create) = request.requestUnion {
            exceededLimit = refusal == nil ? countWatcher() : nil
            if let status = refusal.map(GRPCStatus.init) ?? exceededLimit.map({ GRPCStatus(.resourceExhausted, $0) }) {
                service.onRefusal(call, create, status)
            }
        }
        service.handle(request, on: stream, refusal: refusal, exceededLimit: exceededLimit)
        // The hub may have refused the watcher for a reason of its own.
        watchersEnded()
        service.goOn()
    }

    /// Returns the message for the client if its tenant may not have another watcher.
    private func countWatcher() -> String? {
        guard let limits = member.limits, var tenant = counted?.tenant ?? member.tenant(of: call) else { return nil }
        if let exceeded = limits.addWatcher(of: &tenant) { return limits.refusal(for: exceeded, of: tenant) }
        counted = (tenant, (counted?.watchers ?? 0) + 1)
        return nil
    }

    func watchersEnded() {
        guard let (tenant, before) = counted, let left = stream?.watcherCount, left < before else { return }
        member.limits?.removeWatchers(before - left, of: tenant)
        counted = left > 0 ? (tenant, left) : nil
    }

    /// Why nobody, or this user, may watch these keys.
    private func refusal(of request: WatchCreateRequest) -> EtcdError? {
        member.leaveOldState()
        let table = member.published.status.authentication
        service.checkWatchers(against: table)
        guard table.isEnabled else { return call.needsAuthentication ? .permissionDenied : nil }
        guard stream != nil else { return nil }
        do throws(EtcdError) {
            return try identify().access(table).refusal(.read, request.key.isEmpty ? [0] : request.key, request.rangeEnd)
        } catch {
            return error
        }
    }

    private func identify() throws(EtcdError) -> Caller {
        let found: (caller: Caller, login: Login?) = try member.lastingCaller(of: call)
        if found.caller != .nobody { (user, login) = (found.caller.user, login ?? found.login) }
        return found.caller
    }

    /// Users or roles have changed: ends the watchers of keys that their user may not read any more.
    func check(_ table: AuthenticationTable) {
        guard let stream else { return }
        // The stream may be older than authentication.
        if user == nil { _ = try? identify() }
        if login?.hasEnded(in: table) == true {
            // The call itself closes only once its client has read the status.
            closed(call)
            return call.finish(Login.ended)
        }
        let access = UserAccess(table, user: user ?? "", revision: user == nil ? 0 : table.revision)
        service.hub.cancelWatchers(of: stream) { access.refusal(.read, $0, $1) }
    }

    var takesManyMessages: Bool { true }

    func halfClosed(_ call: GRPCStream) {
        // The client needs no more watchers; those it has go on until it cancels, as with etcd.
    }

    func drained(_ call: GRPCStream) {
        output.drained()
        guard let stream else { return }
        service.hub.noteActivity(of: stream)
        service.resume(stream)
    }

    func closed(_ call: GRPCStream) {
        guard let stream else { return }
        user = nil
        service.closed(stream, number)
        output.closed()
        self.stream = nil
    }
}
