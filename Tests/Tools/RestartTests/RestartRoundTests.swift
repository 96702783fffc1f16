import CommandLine
import Host
import MemberAccess
import MemberControl
import Testing

@testable import Restart

/// Three members, each of which restarts some polls after the request. A poll takes a second.
private final class ScriptedCluster {
    var leader: UInt64 = 1
    var restarted: [UInt64] = []
    var requests: [RestartRequest] = []
    var lines: [String] = []
    /// Seconds that a restart is pending.
    var waiting: Int64 = 3
    var neverReturns: UInt64?
    var runsEtcd: UInt64?
    var standby: UInt64?
    var down: UInt64?
    var interruptedAt: Int64 = .max
    private var seconds: Int64 = 0
    private var stopsAt: [UInt64: Int64] = [:]

    var round: RestartRound {
        let surroundings = Surroundings(
            send: { self.respond(to: $0) }, now: { Instant(nanoseconds: 0) + .seconds(self.seconds) },
            pause: {
                self.seconds += 1
                return self.seconds < self.interruptedAt
            }, report: { self.lines.append($0) })
        return RestartRound(timeout: .seconds(60), surroundings)
    }

    func status(of id: UInt64) -> RestartStatus {
        var status = RestartStatus(instance: restarted.contains(id) ? "new" : "old", name: "m\(id)")
        status.pending = stopsAt[id] == nil || restarted.contains(id) ? nil : "waiting"
        status.isReady = stopsAt[id].map { seconds > $0 + 4 } ?? true
        status.leader = leader
        status.members = [3, 1, 2].map { RestartStatus.Peer(id: $0, name: "m\($0)", isStandby: $0 == standby) }
        return status
    }

    private func respond(to request: RestartRequest) -> RestartResponse {
        requests.append(request)
        let id = request.member ?? 1
        if id == runsEtcd { return .refused("it runs etcd") }
        if id == down { return .unreachable("connection refused") }
        if request.action == .restart, stopsAt[id] == nil { stopsAt[id] = seconds + waiting }
        if let stop = stopsAt[id], seconds >= stop {
            if id == neverReturns || seconds < stop + 2 { return .unreachable("connection refused") }
            if !restarted.contains(id) { restarted.append(id) }
        }
        return .status(status(of: id))
    }

    /// The error, or nil.
    func restartAll() -> String? {
        var round = round
        do { try round.restartAll(seenBy: status(of: 1)) } catch { return error.description }
        return nil
    }
}

@Suite struct RestartRoundTests {
    private let cluster: ScriptedCluster = ScriptedCluster()

    @Test func theLeaderRestartsLast() {
        cluster.leader = 2
        #expect(cluster.restartAll() == nil)
        #expect(cluster.restarted == [1, 3, 2])
        #expect(cluster.lines.prefix(3) == ["m1: waiting", "m1: waiting for it to return", "m1: restarted"])
    }

    @Test func waitingForAPermitDoesNotCountTowardsTheTimeout() {
        cluster.waiting = 1000
        #expect(cluster.restartAll() == nil)
    }

    @Test func aMemberThatDoesNotReturnHaltsTheRound() {
        cluster.neverReturns = 2
        #expect(cluster.restartAll() == "m2 did not return within 1m0s (connection refused): see its log; not restarted: m1, m3")
        #expect(cluster.requests.count { $0.action == .restart } == 1)
    }

    @Test func onlyAStandbyIsSkippedWhileItIsDown() {
        cluster.down = 3
        #expect(cluster.restartAll() != nil && cluster.restarted.isEmpty)
        cluster.standby = 3
        #expect(cluster.restartAll() == nil && cluster.restarted == [2, 1])
    }

    @Test func nothingRestartsIfOneMemberCannot() {
        cluster.runsEtcd = 3
        #expect(cluster.restartAll() == "cannot restart m3: it runs etcd; not restarted: m1, m2, m3")
        #expect(cluster.requests.allSatisfy { $0.action == .status })
    }

    @Test(arguments: [(Int64(2), true), (Int64(5), false)])
    func anInterruptionCancelsOnlyARestartThatHasNotBegun(second: Int64, cancels: Bool) {
        cluster.interruptedAt = second
        #expect(cluster.restartAll()?.hasPrefix("interrupted") == true)
        #expect((cluster.requests.last == RestartRequest(.cancel, member: 2, instance: "old")) == cancels)
    }
}
