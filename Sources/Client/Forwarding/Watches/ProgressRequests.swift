import Bytes
import DequeModule
import EtcdAPI

/// The progress requests on one upstream watch stream: whose they are, and what their responses prove.
///
/// A response names no request. etcd drops a request while a watcher is behind, Quorate merges requests, and in etcd a response can arrive after
/// the `created` of a watcher that it does not cover. So only the order among the responses is used, never their number.
struct ProgressRequests {
    private enum Sender: Equatable {
        case proxy
        /// With the newest response that the client had seen from any member, and the number of requests before this one.
        case client(floor: ResponseHeader?, position: Int)
    }

    private enum Reliability {
        case untested
        case testing
        /// A response follows all events up to its revision.
        case reliable
        /// etcd before 3.4.25 and 3.5.8 responds at once, whatever is outstanding.
        case unreliable
    }

    /// Identifies the responses that were certainly made after a watcher's creation.
    struct Barrier {
        fileprivate var requests: Int
        /// Of the `created` response.
        var revision: Int64 = 0
    }

    /// Further requests are sent, but share a response with an earlier one.
    private static let mostUnanswered = 1_024
    private static let mostOfProxy = 4

    private var reliability = Reliability.untested
    private var unanswered = Deque<Sender>()
    private var sent = 0
    private var received = 0
    private var clientAskedSinceTick = false
    /// The client has had no response since its last request.
    private(set) var isClientWaiting = false
    /// A response was too old for the client: call ``repeatRequest(_:)`` in a moment.
    private(set) var needsRepeat = false

    var isReliable: Bool { reliability == .reliable }
    var isUnreliable: Bool { reliability == .unreliable }
    var isUsedByClient: Bool { clientAskedSinceTick || isClientWaiting }

    // MARK: Watchers

    /// Call before a creation is sent. The first one is preceded by a request, which only an unreliable member answers without a watcher.
    mutating func barrier(_ toMember: inout ByteWriter) -> Barrier {
        if reliability == .untested {
            reliability = .testing
            send(.proxy, &toMember)
        }
        return Barrier(requests: isReliable ? sent : 0)
    }

    /// A member has responded to a creation. An unreliable one has answered all earlier requests by then.
    mutating func creationWasAnswered() {
        guard reliability == .testing else { return }
        reliability = received > 0 ? .unreliable : .reliable
        (sent, isClientWaiting) = (received, false)
        unanswered.removeAll()
    }

    /// Whether the last response, which has this revision, proves that a watcher has received all events up to it.
    func covers(_ barrier: Barrier, _ revision: Int64) -> Bool {
        isReliable && (revision > barrier.revision || received > barrier.requests)
    }

    /// Whether the client created the watcher before the request that the next response would answer. That response may be a late one to a
    /// request that ``tick()`` has forgotten.
    func clientExpectsCover(_ barrier: Barrier) -> Bool {
        guard case .client(_, let position) = unanswered.first else { return false }
        return barrier.requests <= position
    }

    // MARK: Requests

    mutating func askForClient(floor: ResponseHeader?, _ toMember: inout ByteWriter) {
        (clientAskedSinceTick, isClientWaiting) = (true, true)
        send(.client(floor: floor, position: sent), &toMember)
    }

    mutating func askForProxy(_ toMember: inout ByteWriter) {
        if isReliable, unanswered.count(where: { $0 == .proxy }) < Self.mostOfProxy { send(.proxy, &toMember) }
    }

    /// Called at the progress interval. Forgets the requests that the member has dropped or merged; true if the client has sent none meanwhile.
    mutating func tick() -> Bool {
        guard isReliable else { return false }
        let isQuiet = !exchange(&clientAskedSinceTick, with: false)
        let keepsClients = !isQuiet || isClientWaiting
        unanswered.removeAll { $0 == .proxy || !keepsClients }
        return isQuiet
    }

    mutating func repeatRequest(_ toMember: inout ByteWriter) { if exchange(&needsRepeat, with: false) { send(nil, &toMember) } }

    private mutating func send(_ sender: Sender?, _ toMember: inout ByteWriter) {
        sent += 1
        if let sender, unanswered.count < Self.mostUnanswered { unanswered.append(sender) }
        toMember.append(.progressRequest(WatchProgressRequest()))
    }

    // MARK: Responses

    mutating func responseArrived() { received += 1 }

    /// Whether the client is to receive the response that has just arrived.
    /// - Parameter isValid: It holds for all of the client's watchers, and lies before nothing that they have received.
    mutating func forwards(_ header: ResponseHeader, isValid: Bool, _ toMember: inout ByteWriter) -> Bool {
        switch unanswered.first {
        case nil: return false
        case .proxy:
            unanswered.removeFirst()
            // It may be older than the client's request, or be the only response to both.
            if isReliable, isClientWaiting { send(.proxy, &toMember) }
            return false
        case .client(let floor, _):
            guard isValid, header.revision >= floor?.revision(owedBy: header) ?? 0 else {
                needsRepeat = true
                return false
            }
            unanswered.removeFirst()
            isClientWaiting = false
            return true
        }
    }
}
