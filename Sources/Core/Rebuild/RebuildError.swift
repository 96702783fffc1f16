import Host
import Member
import PageStore

/// Why a recovery or a restore cannot go on.
public struct RebuildError: Error, Equatable, Sendable, CustomStringConvertible {
    public let description: String
    /// The cause may end by itself within seconds.
    public let isTemporary: Bool
    private(set) var diskError: DiskError?

    public init(_ description: String, isTemporary: Bool = false) {
        self.description = description
        self.isTemporary = isTemporary
    }

    init(_ description: String, causedBy error: any Error) {
        self.init(description)
        if case .disk(let cause)? = (error as? PageFileError)?.reason { diskError = cause }
        diskError = diskError ?? error as? DiskError ?? (error as? MemberFailure)?.diskError
    }
}
