import Addresses
import EtcdAPI
import GRPC

/// Why there is no answer.
public enum ClientFailure: Error, Equatable, Sendable, CustomStringConvertible {
    /// What went wrong with one endpoint.
    public struct Problem: Equatable, Sendable, CustomStringConvertible {
        public var endpoint: EndpointAddress
        public var text: String

        public var description: String { "\(endpoint): \(text)" }
    }

    /// A member has refused the request.
    case refused(GRPCStatus)
    /// A member has refused the user's name and password.
    case loginRefused(GRPCStatus)
    /// No endpoint could be asked: nothing has happened.
    case unreachable([Problem])
    /// The answer did not come, or its connection broke: whether the request was carried out is not known.
    case inDoubt([Problem])
    /// An endpoint that is no member of etcd, or one with a fault.
    case malformed(Problem)

    public var description: String {
        switch self {
        case .refused(let status), .loginRefused(let status): status.message
        // Scripts look for these words.
        case .unreachable(let problems), .inDoubt(let problems):
            "context deadline exceeded" + (problems.isEmpty ? "" : " (\(problems.map(\.description).joined(separator: "; ")))")
        case .malformed(let problem): problem.description
        }
    }

    /// A member's refusal.
    public var refusal: GRPCStatus? {
        switch self {
        case .refused(let status), .loginRefused(let status): status
        case .unreachable, .inDoubt, .malformed: nil
        }
    }

    public func isRefusal(_ error: EtcdError) -> Bool { refusal?.message == error.message }

    /// Nothing was done, and a new token may help: this one has ended, is older than a change of users or roles, or was not needed so far.
    var wantsNewToken: Bool {
        guard case .refused(let status) = self else { return false }
        return EtcdError.asksForNewToken(status.message)
    }

    var isStaleAuthRevision: Bool { refusal.map { EtcdError.reportsStaleAuthRevision($0.message) } ?? false }

    /// An outage or a timeout, during the login too. For requests that are safe to repeat.
    public var isTemporary: Bool {
        guard let refusal else { return mayPass }
        return refusal.code == .unavailable || refusal.code == .deadlineExceeded || mayPass
            || refusal.message == "context deadline exceeded"
    }

    /// Another member, or the same one later, may answer: for streams, which go on then, as etcd's client has it.
    public var mayPass: Bool {
        switch self {
        case .refused(let status): status.code == .unavailable || status.code == .internal
        case .loginRefused, .malformed: false
        case .unreachable, .inDoubt: true
        }
    }
}
