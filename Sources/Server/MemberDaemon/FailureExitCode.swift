import Daemon
import Member
import PageStore
import WAL

extension MemberFailure {
    /// Separates a disk that fails from a page file that is damaged, which can be repaired.
    init(ofPageThread error: any Error) {
        switch error {
        case let failure as MemberFailure: self = failure.isPageFileDamage ? .store("\(failure)") : failure
        case let failure as PageFileError:
            if case .disk(let cause) = failure.reason { self = .disk(cause) } else { self = .store("\(failure)") }
        default: self = .store("\(error)")
        }
    }

    var exitCode: Int32 {
        switch self {
        case .configuration: ExitCode.configuration
        case .unavailable: ExitCode.unavailable
        case .locked: ExitCode.locked
        case .disk, .store, .log(.disk), .snapshot(.disk): ExitCode.diskFailure
        case .raft, .log, .snapshot, .apply, .pageFile, .directory, .missingLog: ExitCode.corrupt
        }
    }
}
