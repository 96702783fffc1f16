import Raft
import Records

/// Decides what follows when a member cannot start or continue: is the error temporary, and if data is lost, who else has it?
///
/// Damage to data that is not needed never gets here. `IntactRecords` proves that for the WAL, and the tree's walk for the page file.
public struct RecoveryPolicy: Sendable {
    public enum Remedy: Sendable {
        /// The process exits, and its unit starts it again.
        case retry
        case copyPageFile
        case replaceMember
        case callOperator
    }

    /// A disk that loses data more often has to be reported.
    static let secondsBetweenReplacements: Int64 = 24 * 3_600

    private let repairs: Bool
    private let replaces: Bool

    /// Takes `--auto-repair` and `--auto-replace`.
    public init(repairs: Bool = false, replaces: Bool = false) { (self.repairs, self.replaces) = (repairs, replaces) }

    public func remedy(for failure: MemberFailure) -> Remedy {
        switch failure.cause {
        case .temporary: .retry
        case .pageFile where repairs: .copyPageFile
        case .lostRecords where replaces: .replaceMember
        case .pageFile, .lostRecords, .inconsistentLog, .unexplained, .configuration: .callOperator
        }
    }

    /// Why the member cannot replace itself however long it waits; nil if it can.
    static func obstacleToReplacement(of own: MemberRecord, among members: [MemberRecord], secondsSinceLast: Int64? = nil)
        -> String?
    {
        if !own.isLearner, members.count(where: { !$0.isLearner }) < 3 { return "the other voters are not a quorum" }
        guard let seconds = secondsSinceLast, seconds < secondsBetweenReplacements else { return nil }
        return "it has already replaced itself within 24 hours, so its disk is probably failing"
    }
}

extension MemberFailure {
    public enum Cause: Sendable {
        /// It may pass without a change of configuration.
        case temporary
        case configuration
        case pageFile
        /// A vote or an acknowledged entry may be lost.
        case lostRecords
        /// The log contradicts itself or the leader in a way that a lost block does not explain.
        case inconsistentLog
        /// Nothing proves that the disk has damaged this member's data.
        case unexplained
    }

    public var cause: Cause {
        switch self {
        case .disk(let error), .log(.disk(let error)), .snapshot(.disk(let error)): error.mayPass ? .temporary : .configuration
        case .unavailable, .locked, .log(.locked), .missingFiles, .emptyDirectory: .temporary
        case .configuration: .configuration
        case .store, .pageFile, .apply(.store): .pageFile
        case .log, .snapshot, .raft(.commitOutOfRange), .unfinishedReplacement, .forked: .lostRecords
        case .raft, .directory: .inconsistentLog
        case .apply(.entry), .missingLog: .unexplained
        }
    }

    /// The WAL or the snapshots that it refers to cannot be trusted, so the member has to be replaced.
    public var isLogDamage: Bool { cause == .lostRecords || cause == .inconsistentLog }

    /// Replacing the page file would fix it.
    public var isPageFileDamage: Bool { cause == .pageFile }
}
