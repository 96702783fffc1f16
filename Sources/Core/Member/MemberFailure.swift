import Host
import Raft
import StateMachine
import WAL

/// Why a member cannot go on.
public enum MemberFailure: Error, CustomStringConvertible, Sendable {
    case raft(RaftError)
    case log(WALError)
    case snapshot(SnapshotError)
    case apply(ApplyFailure)
    /// Damage that was met in the page file while the member ran.
    case store(String)
    /// Damage that was met while a page file was opened.
    case pageFile(String)
    case directory(String)
    /// The page file has data, and the WAL's directory beside it is gone.
    case missingLog(String)
    /// Only one of the WAL and the page file is there. The other may be on a disk that is not mounted.
    case missingFiles(String)
    /// A member that has run before has no data at all.
    case emptyDirectory(String)
    /// The member has begun to replace itself.
    case unfinishedReplacement(String)
    /// The member has yielded to a cluster that has changed its membership without it: see ``ForkRecord``.
    case forked
    case disk(DiskError)
    case configuration(String)
    /// A first start needs peers or name servers that do not respond, and may succeed later.
    case unavailable(String)
    /// Another process has the data directory.
    case locked(String)

    public var diskError: DiskError? {
        switch self {
        case .disk(let error), .log(.disk(let error)), .snapshot(.disk(let error)): error
        default: nil
        }
    }

    public var description: String {
        switch self {
        case .raft(let error): "\(error)"
        case .log(let error): ("\(error)".hasPrefix("write-ahead log") ? "" : "write-ahead log: ") + "\(error)"
        case .snapshot(let error): "snapshot file: \(error)"
        case .apply(.entry(let error)): "\(error)"
        case .disk(let error): "\(error)"
        case .forked: "this member went back in time, and has continued a history that differs from its cluster's"
        case .apply(.store(let error)): "store: \(error)"
        case .store(let reason), .pageFile(let reason), .directory(let reason), .missingLog(let reason),
            .missingFiles(let reason), .emptyDirectory(let reason), .unfinishedReplacement(let reason),
            .configuration(let reason), .unavailable(let reason), .locked(let reason):
            reason
        }
    }
}
