import Host
import Member
import PageStore
import Raft
import Rebuild
import Records

/// Carries out a ``PageFileRecovery`` for a member that is down, as the daemon does before it starts.
final class SimulatedRecovery {
    private static let requestTimeout = Instant.Span.seconds(8)

    private unowned let cluster: SimulatedCluster
    private unowned let member: SimulatedMember
    /// nil once the recovery is over, which releases the page file's lock.
    private var directory: DamagedDirectory?
    private var recovery: PageFileRecovery
    private let done: (MemberStartup.Event) throws -> Void

    init(
        _ directory: DamagedDirectory, canRun: Bool, of member: SimulatedMember, in cluster: SimulatedCluster,
        done: @escaping (MemberStartup.Event) throws -> Void
    ) {
        self.done = done
        self.cluster = cluster
        self.member = member
        self.directory = directory
        recovery = PageFileRecovery(directory, canRun: canRun, now: cluster.now)
    }

    func advance(_ event: PageFileRecovery.Event? = nil) throws {
        guard let files = directory?.files else { return }
        switch event.flatMap({ recovery.handle($0, now: cluster.now) }) ?? recovery.wake(cluster.now) {
        case .requestCheckpoint(let other): requestCheckpoint(from: other)
        case .query(let query):
            for other in query.members {
                respond(.digest(round: query.round, from: other, cluster.digest(of: other, query, for: member.id)))
            }
        case .fetch(let other, mustBeSealed: true)
        where cluster.reachable(other, from: member.id)?.published?.hasSealedCopy != true:
            respond(.refused(RepairProblem(reason: "no sealed copy")))
        case .fetch(let other, _): fetch(from: other, files)
        case .install(let database, let source): return install(database, from: source)
        case .giveUp(let problem): return end("cannot repair: \(problem.reason)", .repaired(false))
        case nil: break
        }
        if let wake = recovery.nextWake { cluster.schedule(at: wake) { [self] in try advance() } }
    }

    private func respond(_ event: PageFileRecovery.Event) {
        cluster.schedule(after: cluster.responseTime()) { [self] in try advance(event) }
    }

    /// `done` is called once, with nil if the other member is unreachable, refuses or does not answer in time.
    private func call(_ other: MemberID, _ command: (MemberProcess) -> MemberCommand, done: @escaping (Published?) -> Void) {
        guard let process = cluster.reachable(other, from: member.id)?.process else { return done(nil) }
        let number = cluster.call(command(process), on: other)
        cluster.peerCalls[number] = { [weak process] answer in
            if case .refused = answer { done(nil) } else { done(process?.published) }
        }
        cluster.schedule(after: Self.requestTimeout) { [unowned cluster] in
            cluster.peerCalls.updateValue({ _ in }, forKey: number)?(.refused(.timeout))
        }
    }

    private func requestCheckpoint(from other: MemberID) {
        call(other, { $0.member.settings.checkpointProposal(id: $0.requestIDs.next(), $0.published.status) }) { [self] in
            let checkpoint = $0?.status.integrity.checkpoints.last
            respond(.checkpoint(checkpoint.map(Result.success) ?? .failure(RepairProblem(reason: "no checkpoint"))))
        }
    }

    private func fetch(from other: MemberID, _ files: PageFileReplacement) {
        call(other, { _ in .commitPages }) { [self] published in
            do {
                guard directory != nil, let published else { throw RepairProblem(reason: "no database") }
                respond(.fetched(.success(try cluster.store(published.view, files))))
            } catch {
                respond(.fetched(.failure(RepairProblem(reason: "\(error)"))))
            }
        }
    }

    private func install(_ database: ArrivedDatabase, from source: MemberID) {
        do { _ = try directory?.install(database, from: source, cluster.options.settings(member.id)) } catch {
            return end("cannot install the copy", .failed(error))
        }
        member.hasDamagedPageFile = false
        cluster.counts.repairs += 1
        end("has the page file of m\(source)", .repaired(true))
    }

    private func end(_ outcome: String, _ event: MemberStartup.Event) {
        cluster.say { "m\(member.id) \(outcome)" }
        directory = nil
        cluster.schedule(after: .seconds(0)) { [done] in try done(event) }
    }
}
