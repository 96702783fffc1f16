import Bytes
import CommandLine
import Host
import MemberControl
import Raft

/// Requests restarts and follows them until the members have returned. The members themselves decide when it is safe.
struct RestartRound {
    /// Polls for which a member may be unreachable before its restart is requested.
    private static let attempts: Int = 8

    let surroundings: Surroundings
    private let timeout: Duration
    private var lastLine: String = ""

    init(timeout: Duration, _ surroundings: Surroundings) {
        self.timeout = timeout
        self.surroundings = surroundings
    }

    /// Restarts nothing unless every member responds and supports it. A standby that is down is skipped.
    mutating func restartAll(seenBy own: RestartStatus) throws(CommandFailure) {
        var remaining = own.members.sorted { $0.id < $1.id }
        var leader = own.leader
        do throws(CommandFailure) {
            for peer in remaining {
                if peer.isStandby, case .unreachable(let reason) = try surroundings.send(RestartRequest(.status, member: peer.id))
                {
                    report("Warning: the standby \(peer.name) does not respond (\(reason)), and is not restarted.")
                    remaining.removeAll { $0 == peer }
                } else {
                    _ = try status(of: peer)
                }
            }
            while let next = remaining.first(where: { $0.id != leader }) ?? remaining.first {
                let before = try status(of: next)
                remaining.removeAll { $0 == next }
                leader = try restart(next.id, before, isForced: false, waits: true).leader
            }
        } catch {
            guard !remaining.isEmpty else { throw error }
            throw CommandFailure("\(error); not restarted: \(remaining.map(\.name).joined(separator: ", "))")
        }
    }

    /// Returns the member's last status.
    ///
    /// - Parameter id: nil for the member on this host.
    @discardableResult
    mutating func restart(
        _ id: MemberID?, _ before: RestartStatus, isForced: Bool, waits: Bool
    ) throws(CommandFailure) -> RestartStatus {
        if before.interruptsService {
            let warning: String = "with fewer than three voters, the cluster is unavailable while \(before.name) restarts."
            CommandReport.addWarning(warning)
            report("Warning: " + warning)
        }
        let request = RestartRequest(isForced ? .force : .restart, member: id, instance: before.instance)
        if waits { return try follow(request, before) }
        switch try surroundings.send(request) {
        case .status(let status):
            RestartCommand.record(before.name, hasReturned: false)
            report("\(before.name): restart scheduled; quorate status shows what it is waiting for")
            return status
        case .refused(let reason), .unreachable(let reason), .unsupported(let reason):
            throw CommandFailure("cannot restart \(before.name): \(reason)")
        }
    }

    /// Waiting for a permit has no time limit, because the member keeps serving meanwhile.
    private mutating func follow(_ first: RestartRequest, _ before: RestartStatus) throws(CommandFailure) -> RestartStatus {
        let name = before.name
        var request = first
        var lastServing = surroundings.now()
        var hasStopped = false
        repeat {
            var problem = "it has not caught up with a leader"
            switch try surroundings.send(request) {
            case .status(let status) where status.instance == before.instance:
                guard let reason = status.pending else { throw CommandFailure("the restart of \(name) was canceled") }
                request = RestartRequest(.status, member: first.member)
                (lastServing, hasStopped) = (surroundings.now(), false)
                if first.action != .force { report("\(name): \(reason)") }
            case .status(let status):
                hasStopped = true
                // After a forced restart there may be no quorum to catch up with.
                guard status.isReady || first.action == .force else { break }
                RestartCommand.record(name, hasReturned: true)
                report("\(name): restarted")
                return status
            case .unreachable(let reason):
                (problem, hasStopped) = (reason, true)
            case .refused(let reason), .unsupported(let reason): throw CommandFailure("cannot restart \(name): \(reason)")
            }
            if hasStopped {
                CommandReport.markChanged()
                report("\(name): waiting for it to return")
            }
            if Duration.nanoseconds((surroundings.now() - lastServing).nanoseconds) > timeout {
                throw CommandFailure("\(name) did not return within \(GoText.duration(timeout)) (\(problem)): see its log")
            }
        } while surroundings.pause()
        // A restart that was pending already is not this command's to cancel.
        guard !hasStopped, before.pending == nil,
            case .status = try surroundings.send(RestartRequest(.cancel, member: first.member, instance: before.instance))
        else { throw CommandFailure("interrupted; the restart of \(name) continues") }
        throw CommandFailure("interrupted; the restart of \(name) is canceled unless it has just begun")
    }

    private func status(of peer: RestartStatus.Peer) throws(CommandFailure) -> RestartStatus {
        var problem = ""
        for _ in 0..<Self.attempts {
            switch try surroundings.send(RestartRequest(.status, member: peer.id)) {
            case .status(let status): return status
            case .unreachable(let reason): problem = reason
            case .refused(let reason), .unsupported(let reason): throw CommandFailure("cannot restart \(peer.name): \(reason)")
            }
            guard surroundings.pause() else { throw CommandFailure("interrupted") }
        }
        throw CommandFailure("\(peer.name) does not respond (\(problem))")
    }

    private mutating func report(_ line: String) {
        if line != lastLine { surroundings.report(line) }
        lastLine = line
    }
}
