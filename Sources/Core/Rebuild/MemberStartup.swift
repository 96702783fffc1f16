import Member
import Raft
import Records

/// Takes a member from the start of its process to its first vote: through a suspension, the rejoining of a rebuilt cluster, the repair of
/// damaged files, and the checks with its peers. It has no clock and no sockets, and uses the disk only through ``RebuildFiles``.
public struct MemberStartup {
    public struct Options {
        /// A pod sets superseded data aside and joins again, because no operator would.
        public var isPod: Bool = false
        public var policy = RecoveryPolicy()
        /// The damage that has ended the previous process image.
        public var damage: MemberFailure?
        public var process: PeerCheck.Process?
        /// The operator has chosen this member's history, even if it has yielded before.
        public var forcesNewCluster: Bool = false

        public init() {}
    }

    /// Each is answered with ``Event/proceed`` unless it names another event. The last four end the start.
    public enum Effect {
        /// For a moment.
        case pause(reason: String)
        /// Serve this report to peers, and the explanation to clients, until the data is opened.
        case announce(Suspension, RebuildReport)
        /// ``Event/report(_:)``
        case query(initiator: MemberRecord)
        case logRejoin(oldData: String)
        case setVolumeAside(cluster: UInt64)
        /// Run a ``PageFileRecovery``: ``Event/repaired(_:)``
        case repair(damage: String, canRun: Bool)
        /// Run a ``SelfReplacement``: ``Event/repaired(_:)``
        case replace(damage: MemberFailure)
        /// ``Event/opened(cluster:member:members:)``
        case open
        /// ``Event/inspected(_:isVolumeSetAside:releaseProblem:)``
        case inspectPeers(PeerCheck)
        case serve
        case restart
        case exitSuperseded(Suspension)
        case fail(MemberFailure)
    }

    public enum Event {
        case proceed
        case report(RebuildReport?)
        /// Whether the page file or the member was replaced.
        case repaired(Bool)
        case opened(cluster: UInt64, member: MemberID, members: [MemberRecord])
        case inspected(PeerCheck.Verdict, isVolumeSetAside: Bool, releaseProblem: String?)
        /// May answer any effect.
        case failed(MemberFailure)
    }

    private let files: RebuildFiles
    private var options: Options
    /// The suspension that has been announced.
    private var waiting: Suspension?
    private var tried: Set<RecoveryPolicy.Remedy> = []
    /// Ends the start if its remedy fails.
    private var failure: MemberFailure?

    public init(_ files: RebuildFiles, _ options: Options) { (self.files, self.options) = (files, options) }

    /// The first event is ``Event/proceed``.
    public mutating func handle(_ event: Event) -> Effect {
        do { return try step(event) } catch {
            if let cause = error.diskError { return .fail(.disk(cause)) }
            return error.isTemporary ? .pause(reason: error.description) : .fail(.configuration(error.description))
        }
    }

    private mutating func step(_ event: Event) throws(RebuildError) -> Effect {
        switch event {
        case .proceed: return try examineSuspension()
        case .report(let report):
            guard let waiting, let report, waiting.following(report) != waiting else {
                return .pause(reason: waiting?.explanation ?? "")
            }
            try files.change(from: waiting.id, to: waiting.following(report))
            return try examineSuspension()
        case .failed(let failure): return recover(from: failure)
        case .repaired(let isReplaced):
            // A member that found the damage while it ran may still be able to run, and its vote may be needed.
            return isReplaced ? .open : failure.map(Effect.fail) ?? .open
        case .opened(let cluster, let member, let members):
            return .inspectPeers(
                PeerCheck(
                    cluster: cluster, member: member, members: members, record: try? files.record(), process: options.process))
        case .inspected(_, isVolumeSetAside: true, _): return .restart
        case .inspected(_, _, let problem?), .inspected(.duplicate(let problem), _, _): return .fail(.configuration(problem))
        case .inspected(.superseded(let suspension), _, _):
            // A later start might not reach the new cluster. If this cannot be stored, the member must still exit.
            try? files.change(from: "", to: suspension)
            return .exitSuperseded(suspension)
        case .inspected(.mayRun, _, _):
            // A command may have taken the member for stopped until it locked its files.
            return (try? files.suspension() == nil) == true ? .serve : .restart
        }
    }

    private mutating func recover(from failure: MemberFailure) -> Effect {
        let remedy: RecoveryPolicy.Remedy = options.policy.remedy(for: failure)
        guard tried.insert(remedy).inserted else { return .fail(failure) }
        self.failure = failure
        switch remedy {
        case .copyPageFile: return .repair(damage: "\(failure)", canRun: false)
        case .replaceMember: return .replace(damage: failure)
        case .retry, .callOperator: return .fail(failure)
        }
    }

    private mutating func examineSuspension() throws(RebuildError) -> Effect {
        guard let suspension = try files.suspension() else {
            if options.forcesNewCluster { try files.forgetFork() }
            guard let damage = options.damage.take() ?? files.forkFailure else { return .open }
            return damage.isPageFileDamage ? .repair(damage: "\(damage)", canRun: true) : recover(from: damage)
        }
        switch suspension.state {
        case .superseded: return options.isPod ? .setVolumeAside(cluster: suspension.cluster) : .exitSuperseded(suspension)
        case .replacing:
            try files.finishReplacing()
            options.damage = nil
            return .logRejoin(oldData: files.kept(by: suspension.id).path)
        case .waiting where suspension != waiting:
            let report: RebuildReport = try files.suspendedReport()
            waiting = suspension
            return .announce(suspension, report)
        case .waiting: return suspension.isOwn ? .pause(reason: suspension.explanation) : .query(initiator: suspension.initiator)
        }
    }
}
