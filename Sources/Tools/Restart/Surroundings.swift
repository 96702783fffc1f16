import CommandLine
import Host
import MemberAccess
import MemberControl

/// The command's I/O, which tests replace.
struct Surroundings {
    /// Sends a request to the member on this host.
    var send: (RestartRequest) throws(CommandFailure) -> RestartResponse
    var now: () -> Instant
    /// Sleeps between two polls. Returns false once the command has been interrupted.
    var pause: () -> Bool
    /// Prints a line.
    var report: (String) -> Void
}
