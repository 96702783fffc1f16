import Host
import Member
import Raft

/// Performs the members' ``MembershipCall``s, in place of the daemon's event loop and peer HTTP client.
extension SimulatedCluster {
    func perform(_ call: MembershipCall, for member: SimulatedMember) {
        guard let process = member.process else { return }
        var isAnswered = false
        let respond: (MemberAnswer) -> Void = { [unowned self, weak process] answer in
            guard !exchange(&isAnswered, with: true) else { return }
            let seconds = now.nanoseconds / 1_000_000_000
            process?.transport.host.whenRunning { [weak process] in
                process?.transport.report(.response(to: call, answer, unixSeconds: seconds), isEssential: true)
            }
        }
        func send(_ command: MemberCommand, to id: MemberID) {
            guard id != member.id else { return request(command, on: member, respond) }
            schedule(after: process.member.settings.requestTimeout) { respond(.refused(.timeout)) }
            transit(from: member.id, to: id) { [unowned self] in
                guard let other = runningMember(id) else { return respond(.refused(.noLeader)) }
                let reply: (MemberAnswer) -> Void = { [unowned self] answer in
                    transit(from: id, to: member.id, isResponse: true) { respond(answer) }
                }
                guard case .history = command, let older = other.process, older.transport.rules != .current else {
                    return request(command, on: other, reply)
                }
                // etcd and earlier releases only list their members.
                reply(.history(HistoryReport(member: id, members: older.published.status.membership.members)))
            }
        }
        switch call.request {
        case .local(let command): send(command, to: member.id)
        case .leader(.autoPromote) where leadersActAsEtcd, .leader(.restartPermit) where leadersActAsEtcd:
            respond(.deferred(.unsupported))
        case .leader(let question): send(question.command, to: process.published.status.leader)
        case .history(let other, _) where network.rejects(member.id, other.id):
            schedule(after: .milliseconds(1)) { respond(.refused(.timeout)) }
        case .history(let other, let own):
            say { "m\(member.id) compares its history with m\(other.id)'s" }
            send(.history(own), to: other.id)
        case .drain(let other): send(.drain, to: other.id)
        case .defragmentationTurn(let other): send(.defragmentationTurn, to: other.id)
        case .headroom(let other): send(.headroom, to: other.id)
        case .validateConfiguration: respond(member.hasValidConfiguration ? .done : .deferred(.configuration))
        }
    }

    /// `done` is not called if the member stops before it answers.
    func request(_ command: MemberCommand, on member: SimulatedMember, _ done: @escaping (MemberAnswer) -> Void) {
        peerCalls[call(command, on: member.id)] = done
    }

    /// One step, as `LoopMember` has it taken. `done` is not called if a message is lost.
    func requestSeat(_ seat: SeatRequest, through member: SimulatedMember, _ done: @escaping (SeatResponse) -> Void) {
        func atLeader(_ command: MemberCommand, _ respond: @escaping (MemberAnswer) -> Void) {
            guard let id = member.published?.status.leader, let leader = runningMember(id) else {
                return respond(.refused(.noLeader))
            }
            transit(from: member.id, to: id) { [unowned self] in
                request(command, on: leader) { [unowned self] answer in
                    transit(from: id, to: member.id, isResponse: true) { respond(answer) }
                }
            }
        }
        guard leadersLackSeatRoute else { return atLeader(.seat(seat)) { done(SeatResponse($0)) } }
        request(.readIndex, on: member) { [unowned self] answer in
            guard case .done = answer else { return done(SeatResponse(answer)) }
            atLeader(.clusterHealth) { [unowned self] answer in
                guard case .clusterHealth(let report) = answer else { return done(SeatResponse(answer)) }
                request(.seat(seat, leaderReport: report), on: member) { done(SeatResponse($0)) }
            }
        }
    }

    private func transit(from: MemberID, to: MemberID, isResponse: Bool = false, _ arrive: @escaping () -> Void) {
        let isLost = Int.random(in: 0..<100, using: &callRandom) < network.faults.lossPercent
        guard !isLost, !network.isBlocked(from, to), isResponse || !network.rejects(from, to) else { return }
        let isSlow = Int.random(in: 0..<100, using: &callRandom) < slowCallPercent
        let delay = Int64.random(in: isSlow ? slowCallTime : 100_000...2_000_000, using: &callRandom)
        schedule(after: Instant.Span(nanoseconds: delay + network.distance.nanoseconds), arrive)
    }
}
