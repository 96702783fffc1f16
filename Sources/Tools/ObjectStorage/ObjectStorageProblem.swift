import Telemetry

/// Why something was not done, and where.
public struct ObjectStorageProblem: Error, Equatable, Sendable, CustomStringConvertible {
    public enum Kind: Sendable {
        /// The url, the environment or a profile file.
        case settings
        /// A file of this host.
        case file
        /// No such bucket or object.
        case notFound
        /// The key does not open this, or is no key of the server's.
        case denied
        /// The server said no for another reason.
        case refused
        /// The server was not reached, or could not do its work, however often it was asked.
        case unavailable
        /// The server's answer is not what S3 answers.
        case malformed
    }

    public let kind: Kind
    /// One line, with the bucket and the object.
    public let description: String
    /// The server's response, if it refused.
    var refusal: ServerRefusal?
    /// No source of credentials is configured at all.
    public internal(set) var lacksCredentials: Bool = false

    /// A permission, a retention rule or a lock forbids the request.
    public var isForbidden: Bool { refusal.map { [403, 409, 412].contains($0.status) && !$0.isTransient } ?? false }

    /// Texts may come from servers: they are cut, and cannot steer a terminal.
    public init(_ kind: Kind, _ place: String, _ text: String) {
        self.kind = kind
        description = "\(place): \(text.prefix(Self.longestText))".onOneLine
    }

    private static let longestText = 1_000
}
