import Bytes
import HTTP
import Host
import LinuxHost
import Member
import NIOCore
import Raft
import Records
import Synchronization

/// Carries out a ``PageFileRecovery`` on the calling thread.
final class RecoveryShell {
    /// Longer than the other member waits for a proposal or a commit of its page file.
    private static let requestTimeout = Duration.seconds(30)

    private let directory: DamagedDirectory
    private let network: PeerNetwork
    private let fields: [HTTPField]
    private let progress: (String) -> Void
    private let responses = Responses()

    private final class Responses: Sendable {
        let events = Mutex<[PageFileRecovery.Event]>([])
        let signal = WakeSignal()
    }

    /// - Parameter ticket: what this process confirms on its peer port during the repair.
    init(_ directory: DamagedDirectory, _ network: PeerNetwork, ticket: String, progress: @escaping (String) -> Void) {
        self.directory = directory
        self.network = network
        self.progress = progress
        fields = [
            .clusterID(directory.log.clusterID),
            HTTPField("x-server-from", MemberIdentity.text(directory.log.memberID)), HTTPField(PeerDigest.ticketField, ticket),
        ]
    }

    /// Returns the checked copy and its source.
    func run(canRun: Bool) throws(RepairProblem) -> (database: ArrivedDatabase, source: MemberID) {
        var recovery = PageFileRecovery(directory, canRun: canRun, now: SystemClock.now())
        var waiting: String {
            "waiting for another member with intact data (if there is none, stop this one and run quorate repair --data-dir)"
                + (recovery.obstacle.map { "; " + $0 } ?? "")
        }
        while true {
            let event = responses.events.withLock { $0.isEmpty ? nil : $0.removeFirst() }
            switch event.flatMap({ recovery.handle($0, now: SystemClock.now()) }) ?? recovery.wake(SystemClock.now()) {
            case .requestCheckpoint(let member):
                progress(waiting)
                let result = Result { () throws(RepairProblem) in try checkpoint(from: member) }
                responses.events.withLock { $0.append(.checkpoint(result)) }
            case .query(let query): send(query)
            case .fetch(let member, let mustBeSealed):
                let outcome: PageFileRecovery.Event = fetch(from: member, mustBeSealed: mustBeSealed)
                responses.events.withLock { $0.append(outcome) }
            case .install(let database, let source): return (database, source)
            case .giveUp(let problem): throw problem
            case nil where event == nil:
                progress(waiting)
                responses.signal.wait(min(recovery.nextWake.map { $0 - SystemClock.now() } ?? .seconds(1), .seconds(1)))
            case nil: break
            }
        }
    }

    private func send(_ query: DigestQuery) {
        for member in directory.log.others where query.members.contains(member.id) {
            network.digest(of: member, query, clusterID: directory.log.clusterID).whenSuccess { [responses] response in
                responses.events.withLock { $0.append(.digest(round: query.round, from: member.id, response)) }
                responses.signal.wake()
            }
        }
    }

    private func checkpoint(from member: MemberID) throws(RepairProblem) -> StateCheckpoint {
        let response = try post(PeerDigest.checkpointPath, to: member, checksLiveness: true)
        guard let checkpoint = response.json.flatMap(PeerDigest.checkpoint(in:)) else {
            throw RepairProblem(reason: "member \(MemberIdentity.text(member)) returned no checkpoint")
        }
        return checkpoint
    }

    private func fetch(from member: MemberID, mustBeSealed: Bool) -> PageFileRecovery.Event {
        var first: [UInt8]?
        do {
            if mustBeSealed { first = try post(PeerDigest.sealedDatabasePath + "?0", to: member, checksLiveness: true).body }
        } catch { return .refused(error) }
        do {
            let copy: ArrivedDatabase = try directory.files.receive(number: 0, mustBeSealed: mustBeSealed) { offset in
                progress("fetching a copy of the data: \(ByteSize.binary(Int64(offset)))")
                let chunk: [UInt8] = try first.take() ?? post("\(PeerDigest.databasePath)?\(offset)", to: member).body
                return chunk.isEmpty ? nil : chunk
            }
            return .fetched(.success(copy))
        } catch {
            return .fetched(.failure(error as? RepairProblem ?? RepairProblem(reason: "\(error)")))
        }
    }

    /// - Parameter checksLiveness: sends a quick request first, so that a silent host does not get the long timeout.
    private func post(_ path: String, to id: MemberID, checksLiveness: Bool = false) throws(RepairProblem) -> HTTPResponse {
        let name: String = "member \(MemberIdentity.text(id))"
        let response: HTTPResponse
        do {
            let member = directory.log.others.first { $0.id == id } ?? MemberRecord(id: id)
            if checksLiveness { _ = try network.version(of: member).wait() }
            // It may be resent: it changes no data, and a transfer refuses an offset that it has passed.
            response = try network.request("POST", path, to: member, fields, timeout: Self.requestTimeout).wait()
        } catch { throw RepairProblem(reason: "\(name): \(error)") }
        if response.status == 200 { return response }
        var problem = RepairProblem(
            reason: "\(name): " + (response.status == 404 ? "it does not support this repair" : response.summary),
            isLasting: [404, 412].contains(response.status) || response.text == PeerDigest.removed)
        problem.isUnsupported = response.status == 404
        throw problem
    }
}
