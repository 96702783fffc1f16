import Addresses
import Budget
import Forwarding
import HTTP
import Host

/// An HTTP/2 connection to a member, with what has been used of the member's limits for it.
final class UpstreamLink {
    /// Far below a member's limits for the streams and the memory of a connection.
    private static let mostCalls = 256
    private static let mostStreams = 128
    /// Members slow a connection, or in earlier releases close it, after 1,000 resets of calls that they have not answered. With ``mostCalls`` it stays below that.
    private static let mostResets = 256
    /// Per check, of which there are four a second. Members forgive 100 a second.
    fileprivate static let forgivenResets = 20
    /// Each may hold a megabyte at the member if its client stops reading, and delays the calls behind it.
    private static let mostLongResponses = 8

    let connection: HTTP2ClientConnection
    let lane: CallKind.Lane
    /// The one client that uses it; nil if clients share it.
    fileprivate(set) var owner: ClientAccount?
    /// nil once the connection has been ready, and its cluster checked.
    var connectingSince: Instant?
    /// Its endpoint hangs, and it has been asked for an acknowledgement.
    var isChecked: Bool = false
    var unansweredResets = 0
    var longResponses = 0
    var watchTraffic = WatchTraffic()
    fileprivate var hasTakenSession: Bool = false
    /// Checks in a row at which it had no stream.
    fileprivate var idleChecks = 0

    init(_ connection: HTTP2ClientConnection, _ lane: CallKind.Lane, _ owner: ClientAccount?, now: Instant) {
        self.connection = connection
        connectingSince = now
        self.lane = lane
        self.owner = owner
    }

    /// It is the connection of the probes and heartbeats.
    var isBorrowed: Bool { connection.borrower != nil }
    var carriesRenewals: Bool { hasTakenSession || lane == .sessions || isBorrowed }

    /// Other bytes from the member prove nothing, because each direction of TCP recovers by itself.
    var mayBeBroken: Bool { isChecked && !connection.session.isResponsive }

    fileprivate var isUsable: Bool { unansweredResets < Self.mostResets && connection.canOpen }

    /// For the calls of its own lane.
    fileprivate var servesLane: Bool { isUsable && (lane == .watches || !watchTraffic.isBusy) }

    fileprivate var hasRoom: Bool {
        guard owner == nil else { return connection.session.hasRoom || !connection.isReady }
        return connection.openStreams < (lane == .calls ? Self.mostCalls : Self.mostStreams)
            && longResponses < Self.mostLongResponses && connection.session.hasRoom
    }
}

/// One event loop's HTTP/2 connections to one member.
///
/// Clients share connections while they use little of them, and a further one is opened before any limit of a connection is reached.
/// A client that holds much gets connections of its own, where the member's limits and fair queues apply to it alone.
final class EndpointPool {
    /// Per lane. Beyond them calls go to the least used connection.
    private static let mostShared = 64
    private static let mostOwned = 256
    private static let mostPerOwner = 8
    /// Up to so many streams, a connection also serves lanes that have none. A quiet worker then costs a member one handshake, not three.
    private static let mostMixedStreams: Int = 4
    /// The same for a borrowed connection, including the lender's streams.
    private static let mostBorrowedStreams: Int = 8
    /// Ten minutes.
    private static let checksAfterLongResponse: Int = 2_400

    let address: EndpointAddress
    let authority: String
    let scheme: String
    /// Unary calls that wait for a response.
    var waitingCalls = 0 { didSet { if waitingCalls > oldValue { hasNewCalls = true } } }
    /// Since the last periodic check.
    var hasNewCalls: Bool = false
    /// Bytes of the connections there are that have been counted.
    var counted = (sent: 0, received: 0)
    var isQuiet = false
    /// Shared connections of a lane that are opened before any of them is full.
    private let spread: Int
    private var lanes: [[UpstreamLink]] = Array(repeating: [], count: CallKind.Lane.allCases.count)
    /// For so many more periodic checks, other lanes stay off the connections that carry renewals.
    private var separatedChecks: Int = 0
    /// All but the last are draining.
    private var borrowed: [UpstreamLink] = []

    init(_ address: EndpointAddress, spread: Int) {
        self.address = address
        self.spread = spread
        authority = address.requestAuthority
        scheme = address.isSecure ? "https" : "http"
    }

    var links: [UpstreamLink] { lanes.flatMap { $0 } + borrowed }

    func add(borrowed link: UpstreamLink) {
        link.connectingSince = nil
        borrowed.append(link)
        counted.sent += link.connection.session.bytesSent
        counted.received += link.connection.session.bytesReceived
    }

    /// - Parameters:
    ///   - owner: the client, if it should have a connection of its own.
    ///   - connect: returns nil during a backoff.
    func link(_ lane: CallKind.Lane, owner: ClientAccount?, connect: (ClientAccount?) -> UpstreamLink?) -> UpstreamLink? {
        // The usual case.
        if spread == 1, let first = lanes[lane.rawValue].first, first.owner === owner, first.servesLane, first.hasRoom {
            return first
        }
        if spread == 1, owner == nil, lane != .bulk, !lanes[lane.rawValue].contains(where: { $0.owner == nil && $0.servesLane }),
            let quiet = quietLink(for: lane)
        {
            if lane == .sessions { quiet.hasTakenSession = true }
            return quiet
        }
        let usable = lanes[lane.rawValue].filter(\.servesLane)
        let suited = usable.filter { $0.owner === owner }
        let leastUsed = { (links: [UpstreamLink]) in links.min { $0.connection.openStreams < $1.connection.openStreams } }
        // Filling them in order lets the last ones fall idle and close.
        let free = suited.filter(\.hasRoom)
        if let best = spread == 1 ? free.first : leastUsed(free),
            owner != nil || suited.count >= spread || best.connection.openStreams == 0
        {
            return best
        }
        if suited.count >= (owner == nil ? Self.mostShared : Self.mostPerOwner), let best = leastUsed(suited) { return best }
        if owner != nil {
            let owned = usable.filter { $0.owner != nil }
            if let idle = owned.first(where: { $0.connection.openStreams == 0 }) {
                idle.owner = owner
                return idle
            }
            if owned.count >= Self.mostOwned { return leastUsed(suited) ?? link(lane, owner: nil, connect: connect) }
        }
        guard let made = connect(owner) else { return leastUsed(suited) }
        lanes[lane.rawValue].append(made)
        return made
    }

    private func quietLink(for lane: CallKind.Lane) -> UpstreamLink? {
        // Any unary call may have a long response, which delays renewals on a slow link.
        let mayJoinRenewals: Bool = separatedChecks == 0 && (lane != .calls || waitingCalls == 0)
        // A further watch would probably make the next connection busy too.
        let mayMix: Bool = lane != .watches || !links.contains(where: \.watchTraffic.isBusy)
        func suits(_ link: UpstreamLink, below streams: Int) -> Bool {
            guard link.lane != .bulk, link.owner == nil, link.isUsable, link.hasRoom else { return false }
            // The call then waits, instead of dialling a member that is paused.
            if link.mayBeBroken { return true }
            return mayMix && !link.watchTraffic.isBusy && link.connection.openStreams < streams
                && (lane == .sessions ? link.carriesRenewals || link.lane == .watches : mayJoinRenewals || !link.carriesRenewals)
        }
        return borrowed.last { suits($0, below: Self.mostBorrowedStreams) }
            ?? lanes.joined().first { suits($0, below: Self.mostMixedStreams) }
    }

    func separateFromRenewals() { separatedChecks = Self.checksAfterLongResponse }

    func remove(_ link: UpstreamLink) {
        lanes[link.lane.rawValue].removeAll { $0 === link }
        borrowed.removeAll { $0 === link }
    }

    /// One periodic check. Returns the connections that have had no stream for `checks` of them, or cannot be used again.
    /// The first ones for calls stay, or stay six times as long if a borrowed connection can take their place.
    func check(idleAfter checks: Int) -> [UpstreamLink] {
        let kept = lanes[CallKind.Lane.calls.rawValue].filter { $0.owner == nil && $0.servesLane }.prefix(spread)
        separatedChecks = max(0, separatedChecks - 1)
        return links.filter { link in
            if link.longResponses > 0 { separateFromRenewals() }
            link.unansweredResets = max(0, link.unansweredResets - UpstreamLink.forgivenResets)
            link.idleChecks = link.connection.openStreams == 0 ? link.idleChecks + 1 : 0
            if kept.contains(where: { $0 === link }) {
                return spread == 1 && !borrowed.isEmpty && separatedChecks == 0 && link.idleChecks >= 6 * checks
            }
            return !link.isBorrowed && link.idleChecks >= (link.isUsable ? checks : 1)
        }
    }
}
