import Daemon
import Member
import PageStore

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
        switch (self, cause) {
        case (_, .configuration), (.unfinishedReplacement, _): ExitCode.configuration
        case (.unavailable, _): ExitCode.unavailable
        case (.locked, _): ExitCode.locked
        // A start examines the page file that a running member could not use.
        case (_, .temporary), (.store, _): ExitCode.diskFailure
        default: ExitCode.corrupt
        }
    }
}
