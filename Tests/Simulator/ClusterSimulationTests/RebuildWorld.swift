import EtcdAPI
import Host
import Member
import OfflineMember
import Raft
import Rebuild
import Records
import Simulation

@testable import ClusterSimulation

/// The I/O of `quorate recover`, `quorate restore` and suspended members, around a simulated cluster that is being written to.
/// The new cluster's data is built but not started.
final class RebuildWorld {
    static let data = DataDirectory("/data")

    let cluster: SimulatedCluster
    var random: SeededRandom
    var lossPercent = 0
    private(set) var off: Set<MemberID> = []
    /// The hosts that have decided to replace the cluster, with the plan that held then.
    private(set) var founders: [MemberID: RebuildPlan] = [:]
    private(set) var lastRefusal = ""
    private var writes: [(call: UInt64, key: String, isLate: Bool)] = []
    /// The number of each host's running command.
    private var commands: [MemberID: Int] = [:]
    private var attempts = 0

    init(size: Int, seed: UInt64) throws {
        cluster = try SimulatedCluster(ClusterOptions(founders: size, seed: seed))
        random = SeededRandom(seed: seed)
        try cluster.run(within: .seconds(20)) { $0.members.allSatisfy { $0.published?.status.isReady == true } }
        tick()
    }

    var hosts: [MemberID] { cluster.members.map(\.id) }
    func files(_ id: MemberID) -> RebuildFiles { RebuildFiles(cluster.member(id).disk, Self.data) }

    /// - Parameter late: only those that began after a new cluster was decided on.
    func acknowledged(late: Bool = false) -> [String] {
        writes.filter { write in
            guard case .applied? = cluster.answer(write.call) else { return false }
            return write.isLate || !late
        }.map(\.key)
    }

    func powerOff(_ id: MemberID) throws {
        commands[id] = nil
        if off.insert(id).inserted { try cluster.stop(id, .mixed) }
    }

    func powerOn(_ id: MemberID) { off.remove(id) }

    // MARK: members

    private func tick() {
        cluster.schedule(after: .milliseconds(100)) { [unowned self] in
            for id in hosts where !off.contains(id) { try cluster.member(id).isRunning ? write(at: id) : wake(id) }
            tick()
        }
    }

    private func write(at id: MemberID) {
        let key = "k\(writes.count)"
        writes.append((cluster.propose(.put(PutRequest(key: Array(key.utf8), value: [1])), on: id).call, key, !founders.isEmpty))
    }

    private func wake(_ id: MemberID) throws {
        guard let suspension = try files(id).suspension() else {
            if try files(id).record() == nil { try cluster.start(id) }
            return
        }
        if case .replacing = suspension.state { return try files(id).finishReplacing() }
        guard suspension.state == .waiting, !suspension.isOwn, case .report(let report) = query(suspension.initiator.id) else {
            return
        }
        later(on: id) { try? self.files(id).change(from: suspension.id, to: suspension.following(report)) }
    }

    private func report(of id: MemberID, after request: SuspendRequest? = nil) throws -> RebuildReport {
        let member = cluster.member(id)
        let state =
            try member.published.map({ RebuildReport(running: $0, instance: "") })
            ?? RebuildReport(stopped: Self.data, on: member.disk)
        let report = try files(id).completing(state, after: request)
        let life = member.life
        if request != nil { later(on: id) { if member.isRunning, member.life == life { try self.cluster.stop(id) } } }
        return report
    }

    private func query(_ id: MemberID) -> RebuildResponse {
        guard !off.contains(id), Int.random(in: 0..<100, using: &random) >= lossPercent, let report = try? report(of: id) else {
            return .silent(reason: "no response")
        }
        return RebuildResponse(status: 200, body: report.json.bytes())
    }

    private func later(on id: MemberID, _ body: @escaping () throws -> Void) {
        cluster.schedule(after: .milliseconds(Int64.random(in: 1...400, using: &random))) { [unowned self] in
            if !off.contains(id) { try body() }
        }
    }

    // MARK: commands

    private func survey(at id: MemberID) throws -> RebuildSurvey {
        RebuildSurvey(own: try report(of: id)) { $0.map { query($0.id) } }
    }

    /// Replaces the command that runs on this host, if any.
    func run(_ kind: RebuildPlan.Kind, at id: MemberID) {
        guard !off.contains(id), founders[id] == nil else { return }
        attempts += 1
        do {
            let survey = try survey(at: id)
            let round = SuspensionRound(
                kind, try RebuildPlan(kind, survey), cluster: survey.own.cluster, id: "attempt-\(attempts)")
            commands[id] = attempts
            step(round, at: id, attempt: attempts)
        } catch { lastRefusal = "\(error)" }
    }

    func cancel(at id: MemberID) throws {
        commands[id] = nil
        guard !off.contains(id), let suspension = try files(id).suspension(), suspension.isOwn, suspension.state == .waiting
        else { return }
        try files(id).change(from: suspension.id, to: nil)
    }

    /// Acts on a survey that is already out of date.
    private func step(_ round: SuspensionRound, at id: MemberID, attempt: Int) {
        let survey = try? survey(at: id)
        later(on: id) { [unowned self] in
            guard commands[id] == attempt else { return }
            do {
                switch try survey.map(round.next) {
                case .install(let plan)?: return try install(round, plan, at: id)
                case .suspend(let requests, _)?:
                    for request in requests {
                        let target = request.suspension.member
                        let deliver = { _ = try? self.report(of: target, after: request) }
                        if target == id { deliver() } else { later(on: target, deliver) }
                    }
                case nil: break
                }
                step(round, at: id, attempt: attempt)
            } catch let error as RebuildError {
                lastRefusal = error.description
                try cancel(at: id)
            }
        }
    }

    private func install(_ round: SuspensionRound, _ plan: RebuildPlan, at id: MemberID) throws {
        let founder = MemberRecord(id: 100 + id, name: plan.own.name, peerURLs: plan.own.peerURLs)
        _ = try RecoveredData(
            from: Self.data, into: files(id).staged, on: cluster.member(id).disk, as: founder,
            revisionBump: plan.revisionBump)
        var replacing = round.suspension
        replacing.state = .replacing(RebuildRecord(round.suspension, earlier: nil, arguments: "", successors: []), nil)
        try files(id).change(from: replacing.id, to: replacing)
        founders[id] = plan
    }
}
