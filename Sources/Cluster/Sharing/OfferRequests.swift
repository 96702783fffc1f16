import Bytes
import Host

/// Other members' requests for the ``SharingOffer``. One that has the current digest is held until the offer changes, so that a
/// revocation spreads at once, and idle members rarely wake each other.
struct OfferRequests: Sendable {
    static let holdSeconds: Int64 = 10
    /// Further requests get their response at once.
    private static let mostHeld: Int = 64

    private var held: [(request: StateSharing.OfferRequest, until: Instant)] = []

    mutating func add(_ request: StateSharing.OfferRequest, now: Instant) {
        held.append((request, request.isAuthenticated && held.count < Self.mostHeld ? now + .seconds(Self.holdSeconds) : now))
    }

    /// The responses that are due.
    mutating func release(_ offer: SharingOffer, now: Instant) -> [StateSharing.Effect] {
        let current: String = SharingOffer.query(after: offer.digest)
        var effects: [StateSharing.Effect] = []
        held.removeAll { request, until in
            guard until <= now || request.query != current else { return false }
            let (status, body): (Int, JSON) = offer.response(to: request.query, isAuthenticated: request.isAuthenticated)
            effects.append(.respond(ticket: request.ticket, status: status, body))
            return true
        }
        return effects
    }
}
