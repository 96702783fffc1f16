import Host

/// Why a command cannot do what it was asked for.
public struct CommandFailure: Error, Equatable, CustomStringConvertible {
    public let description: String
    /// 1 where the work failed, 128 where it was asked for wrongly, as etcd's tools have it.
    public let exitCode: Int32

    /// The exit code for a data directory that another process has open.
    public static let inUse: Int32 = 75

    public init(_ description: String, exitCode: Int32 = 1) {
        self.description = description
        self.exitCode = exitCode
    }

    /// Wraps any other error; a `CommandFailure` is kept as it is.
    public init(reason error: any Error) { self = error as? CommandFailure ?? CommandFailure("\(error)") }

    /// etcd's tools exit with 6 after an I/O error.
    public init(storage error: DiskError) { self.init(error.description, exitCode: 6) }

    /// Everything has been said on standard error.
    public static func alreadyTold(_ exitCode: Int32) -> CommandFailure { CommandFailure("", exitCode: exitCode) }

    /// Prints the error, unless that has been done. Returns the exit code.
    public func report() -> Int32 {
        guard !description.isEmpty else { return exitCode }
        CommandReport.setError(description)
        return fail("Error: \(self)\n", exitCode)
    }

    public static func usage(_ text: String) -> CommandFailure { CommandFailure(text, exitCode: 128) }
}
