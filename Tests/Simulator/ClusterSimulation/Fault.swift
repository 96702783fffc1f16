import Glibc
import Host
import Raft
import Simulation

/// Whom a fault strikes: the leader of the moment, or one of the members.
enum FaultTarget: CustomStringConvertible {
    case leader
    case follower(Int)
    case any(Int)

    init(_ random: inout SeededRandom) {
        let number = Int.random(in: 0..<60, using: &random)
        switch Int.random(in: 0..<5, using: &random) {
        case 0, 1: self = .leader
        case 2: self = .follower(number)
        default: self = .any(number)
        }
    }

    var description: String {
        switch self {
        case .leader: "the leader"
        case .follower(let number): "follower \(number)"
        case .any(let number): "member \(number)"
        }
    }
}

/// Something bad that begins at one time and has passed after another.
struct Fault: CustomStringConvertible {
    enum Damage { case logBit, logSector, logEnd, pageFile }

    enum Kind {
        /// Power fails at once, at an effect of a later turn, or between two disk operations to come.
        case powerLoss(UnsyncedWrites)
        case powerLossAtEffect(Int, UnsyncedWrites)
        case powerLossAtDiskCall(Int, DiskOperations, UnsyncedWrites)
        /// The leader loses power, and whoever votes for the next one right after it; that one is then cut off.
        case election(UnsyncedWrites)
        /// Several lose power at once.
        case blackout(UnsyncedWrites)
        /// The process hands leadership over, stops in good order, and starts again.
        case restart
        /// As `quorate restart` requests it: the member waits until it is safe.
        case requestedRestart
        case pause
        case diskError(Int, DiskOperations, code: Int32)
        case fullDisk
        case slowDisk(Instant.Span)
        /// All members share the storage, and the target's syncs take twice as long as the others'.
        case slowStorage(Instant.Span)
        /// Applying takes this long, with this share of a processor.
        case slowApply(Instant.Span, percent: Int64)
        case isolation(inbound: Bool, outbound: Bool)
        /// Cuts the link to one other member, in one direction or both.
        case cutLink(Int, bothWays: Bool)
        case cloggedLink(Int)
        /// All that the member sends is late.
        case slowLink(Instant.Span)
        case lostLargePackets
        /// Streams from and to the member are down, so messages are posted; some POSTs lose their response.
        case brokenStreams
        /// A firewall rejects connections to the member from one other member, or from all (nil); and perhaps those in the other direction.
        case firewall(Int?, bothWays: Bool)
        case weather(NetworkFaults)
        case clockLeap(Instant.Span)
        case clockRate(Int64)
        case moveLeader(Int)
        case defragmentation
        case commitPages
        /// The member gets the data of another one, while it serves.
        case repair(Int)
        /// A member is removed, and another one takes its place.
        case replacement
        /// A learner joins, is promoted, and is removed again.
        case visitor(isLearner: Bool)
        /// Two members leave at once, and learners that promote themselves take their places.
        case twoLeaves
        /// A member loses its disk and comes back under another id.
        case lostDisk
        /// A stopped member's file is damaged, at a place that follows from the number.
        case damage(Damage, Int)
        /// Figure 8 of the Raft paper.
        case oldTerm
        /// An endpoint treats a proxy badly.
        case upstream(UpstreamTemper)
    }

    let number: Int
    let begin: Instant.Span
    let length: Instant.Span
    let target: FaultTarget
    let kind: Kind

    var description: String {
        "fault \(number) at \(begin.seconds) s for \(length.seconds) s: \(kind) of \(target)"
    }
}

/// All that befalls a run, drawn beforehand so that any part of it can be left out.
struct FaultPlan {
    private(set) var faults: [Fault] = []

    /// - Parameter hasScene: begins with ``OldTermScene``, which others would disturb.
    init(seed: UInt64, span: Instant.Span, profile: FaultProfile, hasScene: Bool) {
        var random = SeededRandom(seed: seed ^ 0x6661_756c_7473_0000)
        guard profile != .none else { return }
        var time = Instant.Span.seconds(2).nanoseconds
        if hasScene {
            faults.append(
                Fault(
                    number: 0, begin: Instant.Span(nanoseconds: time), length: OldTermScene.length, target: .leader,
                    kind: .oldTerm))
            time += OldTermScene.length.nanoseconds
        }
        while true {
            time += Int64.random(in: 50_000_000...profile.longestGap.nanoseconds, using: &random)
            guard time < span.nanoseconds else { return }
            let longest = Int.random(in: 0..<4, using: &random) == 0 ? 6_000 : 1_500
            faults.append(
                Fault(
                    number: faults.count, begin: Instant.Span(nanoseconds: time),
                    length: .milliseconds(Int64.random(in: 20...Int64(longest), using: &random)),
                    target: FaultTarget(&random), kind: FaultPlan.draw(profile, &random)))
        }
    }

    /// Adds faults at random intervals. They have a generator of their own, so that the other faults stay the same.
    ///
    /// - Parameter gap: between two of them, in nanoseconds.
    private mutating func addRecurring(
        seed: UInt64, span: Instant.Span, gap: ClosedRange<Int64>,
        draw: (inout SeededRandom) -> (length: Instant.Span, target: FaultTarget, kind: Fault.Kind)
    ) {
        var random = SeededRandom(seed: seed)
        var time = Instant.Span.seconds(2).nanoseconds
        while true {
            time += Int64.random(in: gap, using: &random)
            guard time < span.nanoseconds else { return }
            let (length, target, kind) = draw(&random)
            faults.append(
                Fault(number: faults.count, begin: Instant.Span(nanoseconds: time), length: length, target: target, kind: kind))
        }
    }

    /// Members are restarted in good order too.
    mutating func addRestarts(seed: UInt64, span: Instant.Span) {
        addRecurring(seed: seed ^ 0x7265_7374_6172_7473, span: span, gap: 300_000_000...4_000_000_000) { random in
            (.milliseconds(200), FaultTarget(&random), .restart)
        }
    }

    /// Restarts, leaves and promotions overlap.
    mutating func addOperations(seed: UInt64, span: Instant.Span) {
        addRecurring(seed: seed ^ 0x6f70_6572_6174_6500, span: span, gap: 200_000_000...3_000_000_000) { random in
            (.milliseconds(1), FaultTarget(&random), Bool.random(using: &random) ? .requestedRestart : .twoLeaves)
        }
    }

    /// Members get each other's data, sound as it is.
    mutating func addRepairs(seed: UInt64, span: Instant.Span) {
        addRecurring(seed: seed ^ 0x7265_7061_6972_0000, span: span, gap: 200_000_000...2_500_000_000) { random in
            let number = Int.random(in: 0..<60, using: &random)
            return (.milliseconds(1), FaultTarget(&random), .repair(number))
        }
    }

    mutating func addDamage(seed: UInt64, span: Instant.Span) {
        addRecurring(seed: seed ^ 0x6461_6d61_6765_0000, span: span, gap: 100_000_000...1_000_000_000) { random in
            let choice = Int.random(in: 0..<10, using: &random)
            let damage: Fault.Damage = choice == 0 ? .logBit : choice < 3 ? .logSector : .pageFile
            let number = Int.random(in: 0..<1 << 30, using: &random)
            return (.milliseconds(1), FaultTarget(&random), .damage(damage, number))
        }
    }

    mutating func addLostLogEnds(seed: UInt64, span: Instant.Span) {
        addRecurring(seed: seed ^ 0x6c6f_6765_6e64_0000, span: span, gap: 100_000_000...1_500_000_000) { random in
            let number: Int = Int.random(in: 0..<1 << 30, using: &random)
            return (.milliseconds(1), FaultTarget(&random), .damage(.logEnd, number))
        }
    }

    mutating func addBrokenStreams(seed: UInt64, span: Instant.Span) {
        addRecurring(seed: seed ^ 0x7374_7265_616d_7300, span: span, gap: 200_000_000...4_000_000_000) { random in
            (.milliseconds(Int64.random(in: 20...3_000, using: &random)), FaultTarget(&random), .brokenStreams)
        }
    }

    /// Connections are refused: by firewalls, and by hosts whose member has crashed.
    mutating func addRefusals(seed: UInt64, span: Instant.Span) {
        addRecurring(seed: seed ^ 0x7265_6675_7361_6c73, span: span, gap: 200_000_000...3_000_000_000) { random in
            let length = Instant.Span.milliseconds(Int64.random(in: 5...2_500, using: &random))
            let other = Int.random(in: 0..<60, using: &random)
            let kinds: [Fault.Kind] = [
                .powerLoss(.kept), .firewall(other, bothWays: false), .firewall(other, bothWays: true),
                .firewall(nil, bothWays: true),
            ]
            return (length, FaultTarget(&random), kinds[Int.random(in: kinds.indices, using: &random)])
        }
    }

    /// Members are late, alone or together.
    mutating func addDelays(seed: UInt64, span: Instant.Span) {
        addRecurring(seed: seed ^ 0x6465_6c61_7973_0000, span: span, gap: 500_000_000...5_000_000_000) { random in
            let delay = Instant.Span.milliseconds(Int64.random(in: 100...1_500, using: &random))
            let kinds: [Fault.Kind] = [.slowStorage(delay), .slowApply(delay, percent: 2), .slowApply(delay, percent: 0), .pause]
            let length = Instant.Span.milliseconds(Int64.random(in: 20...2_500, using: &random))
            return (length, FaultTarget(&random), kinds[Int.random(in: kinds.indices, using: &random)])
        }
    }

    /// Links are bad for long enough that a leader gives way.
    mutating func addGrayLinks(seed: UInt64, span: Instant.Span) {
        addRecurring(seed: seed ^ 0x6772_6179_0000_0000, span: span, gap: 1_000_000_000...9_000_000_000) { random in
            let other = Int.random(in: 0..<60, using: &random)
            let kinds: [Fault.Kind] = [.slowLink(.milliseconds(300)), .lostLargePackets, .cutLink(other, bothWays: true)]
            let length = Instant.Span.milliseconds(Int64.random(in: 2_000...10_000, using: &random))
            return (length, FaultTarget(&random), kinds[Int.random(in: kinds.indices, using: &random)])
        }
    }

    /// Endpoints of proxies turn bad too.
    mutating func addUpstreams(seed: UInt64, span: Instant.Span) {
        addRecurring(seed: seed ^ 0x7570_7374_7265_616d, span: span, gap: 100_000_000...1_500_000_000) { random in
            let longest: Int64 = Int.random(in: 0..<4, using: &random) == 0 ? 8_000 : 2_000
            let length = Instant.Span.milliseconds(Int64.random(in: 50...longest, using: &random))
            return (length, .any(Int.random(in: 0..<60, using: &random)), .upstream(UpstreamTemper.bad(&random)))
        }
    }

    private static func unsynced(_ random: inout SeededRandom) -> UnsyncedWrites {
        UnsyncedWrites.allCases[Int.random(in: 0..<UnsyncedWrites.allCases.count, using: &random)]
    }

    private static func draw(_ profile: FaultProfile, _ random: inout SeededRandom) -> Fault.Kind {
        func number(_ limit: Int) -> Int { Int.random(in: 0..<limit, using: &random) }
        var choice = number(100)
        if profile == .disks { choice = number(45) }
        if profile == .network { choice = 45 + number(35) }
        switch choice {
        case 0..<8: return .powerLoss(unsynced(&random))
        case 8..<16: return .powerLossAtEffect(number(12), unsynced(&random))
        case 16..<28: return .powerLossAtDiskCall(1 + number(40), [.changing, .write, .syncing][number(3)], unsynced(&random))
        case 28..<30: return .blackout(unsynced(&random))
        case 30..<33: return .election(unsynced(&random))
        case 33..<34: return .diskError(1 + number(20), [.read, .write, .syncData, .sync, .allocating][number(5)], code: EIO)
        case 34..<36: return .fullDisk
        case 36: return .diskError(1 + number(20), .syncing, code: EIO)
        case 37..<40: return .slowDisk(.milliseconds([3, 30, 200, 1500][number(4)]))
        case 40..<43: return .commitPages
        case 43..<45: return .defragmentation
        case 45..<53: return .isolation(inbound: true, outbound: true)
        case 53..<56: return .isolation(inbound: number(2) == 0, outbound: true)
        case 56..<59: return .isolation(inbound: true, outbound: false)
        case 59..<65: return .cutLink(number(60), bothWays: number(2) == 0)
        case 65..<69: return .cloggedLink(number(60))
        case 69..<77: return .weather(weather(&random))
        case 77..<83: return .pause
        case 83..<85: return .clockLeap(.milliseconds(Int64(number(4000))))
        case 85..<89: return .clockRate(Int64(950 + number(101)))
        case 89..<93: return .moveLeader(number(60))
        case 93..<95: return .replacement
        case 95..<98: return .visitor(isLearner: number(3) > 0)
        case 98: return .lostDisk
        default: return .damage(.logBit, number(1 << 20))
        }
    }

    private static func weather(_ random: inout SeededRandom) -> NetworkFaults {
        var faults = NetworkFaults()
        faults.lossPercent = [0, 3, 20, 50][Int.random(in: 0..<4, using: &random)]
        faults.duplicatePercent = [0, 5, 30][Int.random(in: 0..<3, using: &random)]
        faults.reorderPercent = [0, 10, 60][Int.random(in: 0..<3, using: &random)]
        faults.slowPercent = [0, 5, 40][Int.random(in: 0..<3, using: &random)]
        return faults
    }
}

/// What kinds of fault a run knows, and how many.
public enum FaultProfile: String, CaseIterable, Sendable {
    case none
    case disks
    case network
    case everything

    var longestGap: Instant.Span { .milliseconds(1200) }
}
