import Bytes
import Forwarding

/// What the proxy follows of the messages on a keep-alive stream or a streamed range, so that the stream can go on at another member. Messages are framed, prefix included.
struct StreamRelay {
    /// What became of a message.
    enum Verdict {
        /// Whatever the other side is to have of it has been appended.
        case understood
        /// It has been appended as it came, and nothing that follows is understood either.
        case notUnderstood
        /// The stream cannot go on. The text is for the client.
        case impossible(String)
    }

    private let isKeepAlive: Bool
    private var keepAlive = KeepAliveRelay()
    private var range: RangeStreamRelay?

    init(_ shape: CallKind.Shape) { isKeepAlive = shape == .keepAlive }

    /// Requests that are kept for the next member.
    var keptBytes: Int { keepAlive.keptBytes }
    var unansweredRenewals: Int { keepAlive.unansweredCount }
    var isBacklogged: Bool { keepAlive.isBacklogged }

    // MARK: Messages

    /// Takes a keep-alive request. False if too many are unanswered.
    mutating func asked(_ message: UnsafeRawBufferPointer) -> Bool { (try? keepAlive.asked(message)) != nil }

    mutating func fromMember(_ message: UnsafeRawBufferPointer, toClient: inout ByteWriter) -> Verdict {
        guard !isKeepAlive else {
            guard keepAlive.answered(message) else { return .impossible(otherClusterText) }
            toClient.append(message)
            return .understood
        }
        do throws(RangeStreamRelay.Problem) {
            try range?.fromMember(message, toClient: &toClient)
            return .understood
        } catch {
            guard error == .malformed else { return .impossible(otherClusterText) }
            toClient.append(message)
            return .notUnderstood
        }
    }

    /// The requests to replay at a new member.
    mutating func resume(toMember: inout ByteWriter) {
        if isKeepAlive { keepAlive.resume(toMember: &toMember) } else { range?.appendRequest(to: &toMember) }
    }

    // MARK: Streamed ranges

    /// Takes the request of a streamed range, whole. False if only a member can answer for it.
    mutating func takeRange(_ request: UnsafeRawBufferPointer, clusterID: UInt64?) -> Bool {
        range = RangeStreamRelay(framed: request, clusterID: clusterID)
        return range != nil
    }

    /// All members are to read at the same revision, and the client has not named one.
    var needsRevision: Bool { range?.needsRevision ?? false }

    func askRevision(toMember: inout ByteWriter) { range?.appendQuestion(to: &toMember) }

    /// Takes a member's answer to ``askRevision(toMember:)``. False if that cannot be read.
    mutating func takeRevision(_ answer: UnsafeRawBufferPointer) -> Bool {
        do throws(RangeStreamRelay.Problem) {
            try range?.tookRevision(framed: answer)
            return true
        } catch {
            return false
        }
    }
}
