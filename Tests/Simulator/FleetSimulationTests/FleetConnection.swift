import Balancing
import Host

/// A proxy's connection to a member, with a handshake, and with TCP's retransmissions during an outage.
final class FleetConnection {
    let member: FleetMember
    var onHeartbeat: ((_ silentMembers: [UInt64]) -> Void)?
    private(set) var isOpen = true
    private(set) var isReady = false
    private(set) var wasAccepted = false
    private(set) var hasTimedOut = false
    private var isChecked = false
    private var waiting: [() -> Void] = []
    private var observers: [() -> Void] = []
    /// When the last message in each direction arrives.
    private var arrivals = (atMember: Instant(nanoseconds: 0), atProxy: Instant(nanoseconds: 0))
    private var fleet: Fleet { member.fleet }

    init(to member: FleetMember) {
        self.member = member
        let isImpatient = fleet.rules == .impatient
        fleet.after(isImpatient ? .seconds(1) : ConnectionTimeouts.response) { [self] in if !isReady { close(timedOut: true) } }
        fleet.after(ConnectionTimeouts.tcp) { [self] in if !wasAccepted { close(timedOut: true) } }
        transmit(&arrivals.atMember, retry: .seconds(1)) { [self] in
            guard !member.has(.restart) else { return close() }
            wasAccepted = true
            if !isImpatient { keepHandshakeAlive(heard: fleet.now) }
            member.accept(self)
            member.enqueue(.handshake, for: self) { [self] in
                respond { [self] in
                    isReady = true
                    for body in exchange(&waiting, with: []) { body() }
                }
            }
        }
    }

    /// As the kernels do, which a pause does not stop.
    private func keepHandshakeAlive(heard: Instant) {
        fleet.after(.seconds(1)) { [self] in
            guard isOpen, !isReady else { return }
            guard member.has(.outage) else { return keepHandshakeAlive(heard: fleet.now) }
            guard fleet.now - heard >= ConnectionTimeouts.tcp else { return keepHandshakeAlive(heard: heard) }
            wasAccepted = false
            close(timedOut: true)
        }
    }

    var isResponsive: Bool { isReady && !isChecked }

    func checkResponsiveness() {
        guard isResponsive else { return }
        isChecked = true
        request(.frame) { [self] in isChecked = false }
    }

    func whenReady(_ body: @escaping () -> Void) { if isReady { body() } else { waiting.append(body) } }
    func whenClosed(_ body: @escaping () -> Void) { observers.append(body) }

    func request(_ cost: FleetMember.Cost = .request, effect: @escaping () -> Void = {}, response: @escaping () -> Void) {
        whenReady { [self] in
            transmit(&arrivals.atMember) { [self] in
                member.enqueue(cost, for: self) { [self] in
                    effect()
                    respond(response)
                }
            }
        }
    }

    func respond(_ body: @escaping () -> Void) { transmit(&arrivals.atProxy, body) }

    func close(timedOut: Bool = false) {
        guard exchange(&isOpen, with: false) else { return }
        (hasTimedOut, waiting, onHeartbeat) = (timedOut, [], nil)
        for observer in exchange(&observers, with: []) { observer() }
    }

    private func transmit(_ last: inout Instant, retry: Instant.Span = .milliseconds(200), _ body: @escaping () -> Void) {
        var (time, retry) = (max(last, fleet.now + .milliseconds(1)), retry)
        while member.has(.outage, at: time) { (time, retry) = (time + retry, Instant.Span(nanoseconds: 2 * retry.nanoseconds)) }
        last = time
        fleet.after(time - fleet.now) { [self] in if isOpen { body() } }
    }
}
