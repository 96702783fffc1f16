/// How long a request may take, which decides whether a server that shuts down waits for it.
public enum RequestDuration: Sendable {
    /// Answered within moments unless the server itself is slow.
    case brief
    /// Ends by itself, but may take seconds.
    case long
    /// Ends when its client or another one decides.
    case unbounded

    /// Classifies a request by its path and query.
    public typealias Rule = @Sendable (_ target: String) -> RequestDuration
}

/// A request that has arrived completely, and whose response has not been sent completely.
struct OpenRequest {
    /// Ascending within its connection.
    let number: Int
    let target: String
    /// The application has the request, and has not begun to respond.
    let awaitsResponse: Bool
}
