import Host
import Member
import Raft
import Rebuild
import Records

/// Carries out the ``MemberStartup`` of a member that may be damaged, as the daemon does, and restarts it as its unit does.
final class SimulatedStartup {
    private static let directory = DataDirectory("/data")

    private unowned let cluster: SimulatedCluster
    private unowned var member: SimulatedMember
    private var options = MemberStartup.Options()
    private var startup: MemberStartup
    private var replacement: SelfReplacement?

    init(_ member: SimulatedMember, damage: MemberFailure?, in cluster: SimulatedCluster) {
        (self.member, self.cluster) = (member, cluster)
        var settings = cluster.options.settings(member.id)
        member.adjustSettings(&settings)
        options.policy = RecoveryPolicy(
            repairs: settings.corruption.repairsAutomatically, replaces: settings.replacesDamagedMembers)
        options.damage = damage
        startup = MemberStartup(RebuildFiles(member.disk, Self.directory), options)
    }

    private var unixSeconds: Int64 { Int64(cluster.now.nanoseconds / 1_000_000_000) }

    func advance(_ event: MemberStartup.Event) throws {
        replacement = nil
        try reportingFailure {
            switch startup.handle(event) {
            case .open: try open()
            case .repair(_, let canRun):
                guard let damaged = try DamagedDirectory(member.disk, Self.directory, options: cluster.pageFileOptions) else {
                    return try advance(.repaired(false))
                }
                if damaged.triesRebuilding(canRun: canRun), (try? damaged.rebuild(cluster.options.settings(member.id))) != nil {
                    member.hasDamagedPageFile = false
                    cluster.counts.repairs += 1
                    return cluster.schedule(after: .seconds(0)) { [self] in try advance(.repaired(true)) }
                }
                guard damaged.triesCopying(canRun: canRun) else {
                    return cluster.schedule(after: .seconds(0)) { [self] in try advance(.repaired(false)) }
                }
                try SimulatedRecovery(damaged, canRun: canRun, of: member, in: cluster, done: advance).advance()
            case .replace:
                replacement = SelfReplacement(member.disk, Self.directory)
                try take(replacement?.begin(member.recorded, unixSeconds: unixSeconds))
            case .fail(let failure): try exit(failure)
            case let other: throw Violation("startup", "m\(member.id) takes no part in a rebuild: \(other)")
            }
        }
    }

    private func reportingFailure(_ body: () throws -> Void) throws {
        do { try body() } catch let failure as MemberFailure { try advance(.failed(failure)) }
    }

    private func open() throws {
        if let record = try ReplacementRecord.readFinished(member.disk, Self.directory), let id = record.newID, id != member.id {
            let (old, new) = (member, cluster.addMember(id))
            (new.disk, new.hasUnit, new.isExpectedToFail, new.crashOnDiskFault) = (old.disk, true, true, old.crashOnDiskFault)
            new.drawID = old.drawID
            new.adjustSettings = { [inherited = old.adjustSettings] in
                inherited(&$0)
                ($0.replacement, $0.joinsAsLearner, $0.clusterID) = (record, true, record.cluster)
            }
            (old.isGone, old.recovery, new.recovery, member) = (true, nil, self, new)
        }
        if let failure = try cluster.open(member) { throw failure }
        member.recovery = nil
    }

    private func exit(_ failure: MemberFailure) throws {
        cluster.say { "m\(member.id) exits: \(failure)" }
        (member.failure, member.recovery) = ("\(failure)", nil)
        let losesPower = member.crashOnDiskFault != nil
        try cluster.stop(member.id, member.crashOnDiskFault ?? .kept)
        guard member.hasUnit, losesPower || options.policy.remedy(for: failure) == .retry else { return }
        cluster.schedule(after: .seconds(2)) { [self] in try cluster.recover(member, from: nil) }
    }

    private func take(_ step: SelfReplacement.Step?) throws {
        switch step {
        case .request(let other, let isCheck, let pause)?:
            cluster.schedule(at: cluster.now + pause + cluster.responseTime()) { [self] in
                request(from: other.id, isCheck: isCheck)
            }
        case .done?: try advance(.repaired(true))
        case .giveUp?, nil: try advance(.repaired(false))
        }
    }

    private func request(from id: MemberID, isCheck: Bool) {
        var isAnswered = false
        let respond: (SeatResponse) -> Void = { [self] response in
            guard !exchange(&isAnswered, with: true) else { return }
            cluster.schedule(after: cluster.responseTime()) { [self] in
                try reportingFailure { try take(replacement?.handle(response, unixSeconds: unixSeconds)) }
            }
        }
        guard let other = cluster.reachable(id, from: member.id), let record = replacement?.record else {
            return respond(.unavailable("no connection"))
        }
        cluster.schedule(after: .seconds(8)) { respond(.unavailable("timeout")) }
        let seat = record.seatRequest(.damagedLog, random: member.drawID?() ?? MemberID(cluster.members.count + 1))
        cluster.request(.seat(seat.checking(isCheck)), on: other) { respond(SeatResponse($0)) }
    }
}

extension SimulatedCluster {
    /// Starts a member that is down, with any repair that it needs.
    /// - Parameter damage: what has ended its last process.
    func recover(_ member: SimulatedMember, from damage: MemberFailure?) throws {
        let startup = SimulatedStartup(member, damage: damage, in: self)
        member.recovery = startup
        try startup.advance(.proceed)
    }
}
