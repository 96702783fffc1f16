import Addresses
import Balancing
import EtcdAPI
import Forwarding
import GRPC
import Host
import NIOCore

/// One request, made to one endpoint after the other until it is answered, by the rules of ``AttemptLoop``: what may have taken effect is not
/// asked again. Confined to the client's loop.
final class UnaryExchange: GRPCClientCallReceiver {
    typealias Outcome = Result<[UInt8], ClientFailure>

    private let core: ClientCore
    private let procedure: Procedure
    private let message: [UInt8]
    private let repeats: CallKind.Repeat
    /// Those that may be asked; there is at least one.
    private let endpoints: [EndpointAddress]
    private var deadline: Instant
    /// Logins move the deadline, but no further than this.
    private let latestDeadline: Instant
    private let loginTimeout: Duration?
    private let done: (Outcome) -> Void

    private var attempts = AttemptLoop()
    /// The place of the one that is asked now.
    private var place = 0
    private var call: GRPCClientCall?
    private var answer: [UInt8]?
    private var problems: [ClientFailure.Problem] = []
    private var logins = 0
    private var staleRevisions = 0
    private var hasReported = false

    /// As many as etcd's client makes.
    private static let mostStaleRevisions = 100

    /// - Parameter loginTimeout: if a login may take longer than `timeout`.
    init(
        _ core: ClientCore, _ procedure: Procedure, _ message: [UInt8], at endpoints: [EndpointAddress], timeout: Duration,
        loginTimeout: Duration? = nil, _ done: @escaping (Outcome) -> Void
    ) {
        self.core = core
        self.procedure = procedure
        self.message = message
        self.endpoints = endpoints
        self.done = done
        self.loginTimeout = loginTimeout
        deadline = core.now + Instant.Span(timeout)
        latestDeadline = deadline + Instant.Span(loginTimeout ?? timeout)
        repeats = message.withUnsafeBytes { CallKind(procedure).inspecting($0, procedure: procedure).repeats }
    }

    private var timeLeft: Duration { .nanoseconds(max(1_000_000, (deadline - core.now).nanoseconds)) }

    private var terms: AttemptLoop.Terms {
        // One program's own retries are no burden that needs a budget.
        AttemptLoop.Terms(repeats, now: core.now, deadline: deadline, window: .seconds(86_400)) { true }
    }

    func begin() {
        guard procedure != .authenticate else { return attempt() }
        guard message.count <= core.settings.longestRequest else {
            let text = "trying to send message larger than max (\(message.count) vs. \(core.settings.longestRequest))"
            return finish(.refused(GRPCStatus(.resourceExhausted, text)))
        }
        let began: Instant = core.now
        let patience: Duration? = loginTimeout == nil ? nil : timeLeft
        core.whenLoggedIn(at: endpoints, timeout: loginTimeout ?? timeLeft, patience: patience) { [self] failure in
            if let failure { return done(.failure(failure)) }
            // A login takes up to seven round trips, which would leave a distant member no time for the request.
            deadline = min(deadline + (core.now - began), latestDeadline)
            attempt()
        }
    }

    private func attempt() {
        let first = core.preferred.flatMap { endpoints.firstIndex(of: $0) } ?? 0
        let order = Array(endpoints.indices[first...]) + Array(endpoints.indices[..<first])
        guard let next = order.first(where: { !attempts.tried.contains(EndpointID(rawValue: UInt32($0))) }) else {
            report()
            return carryOut(attempts.foundNobody(isTemporary: true, terms), nil)
        }
        place = next
        answer = nil
        call = core.call(procedure, at: endpoints[next], timeout: timeLeft, self)
        guard let call else { return failed(.neverProcessed, "the connection accepts no more requests") }
        call.send(message)
        call.finishSending()
    }

    private func report() {
        guard !hasReported, !problems.isEmpty else { return }
        hasReported = true
        core.settings.stillTrying(.unreachable(problems))
    }

    // MARK: Answers

    func callReceived(_ message: UnsafeRawBufferPointer, on call: GRPCClientCall) { answer = Array(message) }

    func callEnded(_ call: GRPCClientCall, _ end: GRPCCallEnd) {
        self.call = nil
        switch end {
        case .status(let status) where status.code == .ok:
            guard let answer else { return finish(.malformed(problem("response without a message"))) }
            // A call for one particular member must not redirect the others.
            if endpoints.count > 1 { core.preferred = endpoints[place] }
            done(.success(answer))
        // The client waits longer for a distant member, which then notices the deadline first.
        case .status(let status) where status.code == .deadlineExceeded && core.now >= deadline:
            callEnded(call, .failed(.timedOut, "request timed out", neverProcessed: false))
        case .status(let status): refused(status)
        case .failed(.malformed, let text, _): finish(.malformed(problem(text)))
        case .failed(.timedOut, let text, let neverProcessed):
            problems = [problem(text)]
            // A member that hangs must not use up the time of the next call as well.
            if endpoints.count > 1 { core.preferred = endpoints[(place + 1) % endpoints.count] }
            finish(neverProcessed ? .unreachable(problems) : .inDoubt(problems))
        case .failed(_, let text, let neverProcessed): failed(neverProcessed ? .neverProcessed : .lost, text)
        }
    }

    private func refused(_ status: GRPCStatus) {
        if ClientFailure.refused(status).wantsNewToken, logins < ClientCore.mostLogins, core.forgetToken() {
            logins += 1
            return begin()
        }
        if core.canRepeatAsItIs(after: .refused(status)), staleRevisions < Self.mostStaleRevisions, core.now < deadline {
            staleRevisions += 1
            return attempt()
        }
        guard status.code == .unavailable else { return finish(.refused(status)) }
        failed(.answeredUnavailable, status.message, status)
    }

    private func problem(_ text: String) -> ClientFailure.Problem {
        ClientFailure.Problem(endpoint: endpoints[place], text: text)
    }

    private func failed(_ failure: AttemptFailure, _ text: String, _ status: GRPCStatus? = nil) {
        let problem = problem(text)
        problems.removeAll { $0.endpoint == problem.endpoint }
        problems.append(problem)
        attempts.markTried(EndpointID(rawValue: UInt32(place)))
        carryOut(attempts.failed(failure, terms), status)
    }

    private func carryOut(_ step: AttemptStep, _ status: GRPCStatus?) {
        switch step {
        case .again(let pause) where pause.nanoseconds == 0: attempt()
        case .again(let pause):
            core.eventLoop.assumeIsolated().scheduleTask(in: .nanoseconds(pause.nanoseconds)) { self.attempt() }
        case .passOn: finish(status.map { .refused($0) } ?? .inDoubt(problems))
        case .unavailable: finish(.unreachable(problems))
        case .inDoubt, .breakOff: finish(.inDoubt(problems))
        }
    }

    private func finish(_ failure: ClientFailure) { done(.failure(failure)) }
}
