import Configuration
import Daemon
import Host
import Polling
import Testing

@testable import ProxyDaemon

private let stranger = SocketCaller.account(65_534)

private func at(_ seconds: Int64) -> Instant { Instant(nanoseconds: 0) + .seconds(seconds) }

private func allowed(_ users: String...) -> AllowedCallers {
    var configuration = ProxyConfiguration()
    configuration.allowedUsers = users
    return AllowedCallers(configuration, ownAccount: 900)
}

private func lookup(_ accounts: [String: UInt32]) -> AllowedCallers.Lookup {
    var lookup = AllowedCallers.Lookup()
    lookup.ids = accounts
    for (name, id) in accounts { lookup.names[id] = name }
    return lookup
}

extension CallerGate {
    fileprivate mutating func verdicts() -> [Int: Verdict] {
        takeEffects().reduce(into: [:]) { if case .decide(let number, _, let verdict) = $1 { $0[number] = verdict } }
    }

    fileprivate mutating func questionCount() -> Int { takeEffects().count { $0 == .askMember } }

    /// With one connection, number 1, that is served because of authentication.
    fileprivate static func withGuest() -> CallerGate {
        var gate = CallerGate(allowed(), hasIdentity: false)
        _ = gate.opened(1, by: .remote, now: at(10))
        gate.answered(isEnabled: true, now: at(10))
        #expect(gate.verdicts() == [1: .leftToMembers])
        return gate
    }
}

@Test func aCallerIsRefusedOnlyAfterQuestionsThatBeganAfterItsArrival() {
    var gate = CallerGate(allowed(), hasIdentity: false)
    #expect(gate.opened(1, by: stranger, now: at(1)) == .waiting)
    #expect(gate.opened(2, by: stranger, now: at(1)) == .waiting)
    #expect(gate.questionCount() == 1)
    gate.lookedUp(lookup(["nobody": 65_534]), now: at(1))
    gate.answered(isEnabled: false, now: at(1))
    #expect(gate.verdicts() == [1: .refused(name: "nobody")])
    gate.answered(isEnabled: true, now: at(1))
    #expect(gate.verdicts() == [1: .leftToMembers, 2: .leftToMembers])
}

@Test func anOutageKeepsConnectionsButOldKnowledgeAdmitsNobody() {
    var gate = CallerGate.withGuest()
    gate.wake(now: at(11))
    #expect(gate.questionCount() == 1)
    gate.answered(isEnabled: nil, now: at(16))
    #expect(gate.verdicts().isEmpty)
    gate.closed(1)
    gate.wake(now: at(17))
    #expect(gate.takeEffects().isEmpty)
    #expect(gate.opened(2, by: .remote, now: at(18)) == .waiting)
    gate.answered(isEnabled: nil, now: at(23))
    #expect(gate.verdicts() == [2: .undecided])
}

@Test func heartbeatsReplaceQuestionsAndALaggingMemberClosesNothing() {
    var gate = CallerGate.withGuest()
    gate.heartbeatArrived(isEnabled: true, validFor: .seconds(5), now: at(10))
    gate.wake(now: at(11))
    #expect(gate.takeEffects() == [.wake(after: .seconds(4))])
    gate.heartbeatArrived(isEnabled: false, validFor: .seconds(5), now: at(12))
    #expect(gate.takeEffects() == [.askMember])
    // This answer may have been given before authentication was disabled.
    gate.heartbeatArrived(isEnabled: false, validFor: .seconds(5), now: at(12))
    gate.answered(isEnabled: true, now: at(12))
    #expect(gate.takeEffects() == [.askMember])
    gate.answered(isEnabled: false, now: at(12))
    #expect(gate.verdicts() == [1: .refused(name: nil)])
}

@Test func aNameFollowsItsAccount() {
    var gate = CallerGate(allowed("app"), hasIdentity: true)
    #expect(gate.opened(1, by: .account(1_000), now: at(1)) == .waiting)
    gate.lookedUp(lookup(["app": 1_000]), now: at(1))
    #expect(gate.verdicts() == [1: .allowed])

    // The directory server is down.
    #expect(gate.opened(2, by: .account(1_000), now: at(5)) == .allowed)
    gate.lookedUp(lookup([:]), now: at(5))
    gate.reloaded(allowed("app"), lookup([:]), now: at(5))
    #expect(gate.verdicts().isEmpty)

    gate.closed(1)
    _ = gate.opened(3, by: .account(1_000), now: at(9))
    gate.lookedUp(lookup(["successor": 1_000]), now: at(9))
    #expect(gate.verdicts() == [2: .refused(name: nil), 3: .refused(name: "successor")])
}

@Test func authenticationDoesNotProtectACertificateWithAName() {
    var gate = CallerGate(allowed(), hasIdentity: true)
    gate.heartbeatArrived(isEnabled: true, validFor: .seconds(5), now: at(1))
    #expect(gate.opened(1, by: .unknown, now: at(1)) == .refused(name: nil))
    #expect(gate.takeEffects().isEmpty)
}
