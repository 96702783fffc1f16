import Balancing

/// Registers a call with ``WaitingCalls`` while it waits for a response that should be prompt, or transfers a large message.
struct CallWait {
    /// More than this holds up other calls on a slow link.
    private static let bulkBytes: Int = 32 << 10

    private let calls: WaitingCalls
    /// nil unless the current attempt waits.
    private var ticket: WaitingCalls.Ticket?
    private var unansweredRenewals: Int = 0
    /// Of the current attempt, in both directions.
    private var transferredBytes: Int = 0

    init(_ calls: WaitingCalls) { self.calls = calls }

    mutating func callBegan() { unansweredRenewals = 0 }

    mutating func attemptBegan(at id: EndpointID, isPrompt: Bool) {
        if isPrompt || unansweredRenewals > 0 { ticket = calls.add(at: id) }
    }

    mutating func responseBegan() { if unansweredRenewals == 0 { stopWaiting() } }

    /// - Parameter id: nil between attempts.
    mutating func renewalsChanged(unanswered count: Int, at id: EndpointID?) {
        if count < exchange(&unansweredRenewals, with: count) { stopWaiting() }
        if count > 0, ticket == nil, let id { ticket = calls.add(at: id) }
    }

    mutating func transferred(_ bytes: Int, at id: EndpointID) {
        guard transferredBytes <= Self.bulkBytes else { return }
        transferredBytes += bytes
        if transferredBytes > Self.bulkBytes { calls.beginBulkTransfer(at: id) }
    }

    /// The call ends without a result, which counts as a timeout if it was still waiting.
    func abandoned(at id: EndpointID) { if ticket != nil { calls.timedOut(at: id) } }

    mutating func attemptEnded(at id: EndpointID) {
        stopWaiting()
        if exchange(&transferredBytes, with: 0) > Self.bulkBytes { calls.endBulkTransfer(at: id) }
    }

    private mutating func stopWaiting() { if let ticket = ticket.take() { calls.remove(ticket) } }
}
