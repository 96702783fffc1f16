import Bytes
import Enrolment
import Glibc
import Host
import TLS

/// Members and an operator who repeats the commands on any host. Messages are lost, late and repeated, members and commands crash,
/// and an intruder with the old CA keys joins the cluster. The seed determines all but the keys.
final class RotationWorld: RotationEnvironment {
    struct Violation: Error { let text: String }
    private struct Killed: Error {}

    static let proxy: String = Rotation.fingerprint(proxy: "worker", key: "key")
    private static let intruderKey: [UInt8] = Array(repeating: 7, count: 32)

    let oldAuthorities: [CertificateAuthority]
    private(set) var hosts: [RotationHost] = []
    /// Faults stop when this many have happened.
    var faultsLeft: Int = 0
    /// A seeded bug: the command leaves out members that are down.
    var skipsDownMembers: Bool = false
    var proxies: [String] = [RotationWorld.proxy]

    private let folder: String
    private var random: SeededRandom
    private var caller: [UInt8] = []
    private var late: [(request: JSON, caller: [UInt8], host: RotationHost)] = []
    private var hasIntruder: Bool = false
    private var isKilled: Bool = false
    private var violation: Violation?
    /// Pairs of a chain and a bundle. Parsing them again after every step would take most of the time.
    private var accepted: Set<[String]> = []

    init(seed: UInt64, members: Int) throws {
        random = SeededRandom(seed: seed)
        var template: [CChar] = Array("/dev/shm/quorate-rotation-XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else { throw Violation(text: "mkdtemp failed") }
        folder = String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
        oldAuthorities = try ["client", "peer"].map { try CertificateAuthority(name: $0, organization: "Old", seconds: 1 << 20) }
        for number in 0..<members { hosts.append(try RotationHost("m\(number)", in: folder, authorities: oldAuthorities)) }
    }

    deinit {
        (hosts, late) = ([], [])
        rmdir(folder)
    }

    /// Repeats `rotate-ca`, or its `--finish`, until it succeeds.
    func operate(finishes: Bool) throws {
        var lastError: (any Error)?
        for _ in 0..<200 {
            let host: RotationHost = hosts[Int.random(in: hosts.indices, using: &random)]
            (caller, isKilled) = (host.keyHash, false)
            do {
                try command(RotationCoordinator(host.pki, self), finishes: finishes)
                lastError = nil
            } catch let error where error is EnrolmentError || error is Killed { lastError = error }
            if let violation { throw violation }
            hasIntruder = false
            if lastError == nil { return }
        }
        throw Violation(text: "the command never succeeds: \(String(describing: lastError))")
    }

    /// Starts all members and delivers the late messages.
    func heal() throws {
        faultsLeft = 0
        for host in hosts { try host.start() }
        while !late.isEmpty { deliverLate() }
        if let violation { throw violation }
    }

    private func command(_ coordinator: RotationCoordinator<RotationWorld>, finishes: Bool) throws {
        let members: [RotationMember<RotationHost?>] = try retry { try self.members(listsUsers: true) }
        guard !hasIntruder else { throw EnrolmentError("the operator sees an unknown key in the plan") }
        if finishes {
            if let rotation = try coordinator.planFinish(members) { try coordinator.finish(rotation, abandoning: []) }
        } else {
            let (rotation, isNew): (Rotation, Bool) = try coordinator.planBeginning(members)
            try coordinator.requireCapacity(of: members, for: proxies, in: rotation)
            try coordinator.begin(rotation, isNew: isNew, proxies: proxies)
        }
    }

    func members(listsUsers: Bool) throws -> [RotationMember<RotationHost?>] {
        disturb()
        if fault(oneIn: 12) { hasIntruder = true }
        let asked: [RotationHost] = hosts.filter { $0.isUp || !skipsDownMembers }
        guard !asked.isEmpty, asked.allSatisfy(\.isUp) else { throw EnrolmentError("a member is down", .unreachable) }
        let intruder: RotationReport = RotationReport(keyHash: Self.intruderKey, rotation: nil, users: [], followers: [])
        return try asked.map { RotationMember(name: $0.name, address: $0, report: try $0.report()) }
            + (hasIntruder ? [RotationMember(name: "intruder", address: nil, report: intruder)] : [])
    }

    func send(_ request: JSON, to member: RotationMember<RotationHost?>) throws(EnrolmentError) {
        let silence: EnrolmentError = EnrolmentError("no response", .unreachable)
        guard !isKilled else { throw silence }
        guard let host = member.address else {
            if request["offer"] != nil { violation = Violation(text: "the intruder was sent the new keys") }
            throw EnrolmentError("the intruder refuses")
        }
        disturb()
        if fault(oneIn: 6) { late.append((request, caller, host)) }
        guard host.isUp, !fault(oneIn: 8) else { throw silence }
        if let refusal = deliver(request, from: caller, to: host) { throw refusal }
        guard host.isUp, !fault(oneIn: 8) else { throw silence }
    }

    func retry<Value>(_ attempt: () throws -> Value) throws -> Value {
        while !isKilled, violation == nil {
            do { return try attempt() } catch let error as EnrolmentError where error.kind != .refused {}
        }
        throw Killed()
    }

    func asOwner<Value>(_ body: () throws -> Value) throws -> Value {
        guard !isKilled else { throw Killed() }
        return try body()
    }

    func done(_ step: String) { if fault(oneIn: 5) { isKilled = true } }

    private func fault(oneIn odds: Int) -> Bool {
        guard faultsLeft > 0, Int.random(in: 0..<odds, using: &random) == 0 else { return false }
        faultsLeft -= 1
        return true
    }

    private func disturb() {
        let host: RotationHost = hosts[Int.random(in: hosts.indices, using: &random)]
        if !host.isUp {
            observe(host, host.start)
        } else if fault(oneIn: 10) {
            host.stop()
        }
        if !late.isEmpty, Int.random(in: 0..<5, using: &random) == 0 { deliverLate() }
    }

    private func deliverLate() {
        let (request, caller, host) = late.remove(at: Int.random(in: late.indices, using: &random))
        if host.isUp { _ = deliver(request, from: caller, to: host) }
    }

    /// Returns the member's refusal.
    private func deliver(_ request: JSON, from caller: [UInt8], to host: RotationHost) -> EnrolmentError? {
        let crash: RotationHost.Crash? = fault(oneIn: 5) ? RotationHost.Crash.allCases.randomElement(using: &random) : nil
        var refusal: EnrolmentError?
        observe(host) {
            do { try host.perform(request, caller: caller, crash: crash) } catch let error as EnrolmentError { refusal = error }
        }
        return refusal
    }

    private func observe(_ host: RotationHost, _ change: () throws -> Void) {
        do {
            try change()
            for other in hosts { try check(host, other) }
            for other in hosts where other !== host { try check(other, host) }
        } catch { violation = violation ?? error as? Violation ?? Violation(text: "\(error)") }
    }

    /// Includes members that are down, which may start at any moment.
    private func check(_ host: RotationHost, _ other: RotationHost) throws {
        for use in [PKIDirectory.Use.peer, .admin]
        where try !isAccepted(host, use, by: PrivateFile.read(other.pki.bundleFile(use.authority))) {
            throw Violation(text: "\(other.name) rejects the \(use) certificate of \(host.name)")
        }
        guard try isAccepted(host, .server, by: other.pki.bundleForClients()) else {
            throw Violation(text: "a proxy or client with files from \(other.name) rejects \(host.name)")
        }
    }

    private func isAccepted(_ host: RotationHost, _ use: PKIDirectory.Use, by bundle: String) throws -> Bool {
        let pair: [String] = [try PrivateFile.read(host.pki.certificateFile(use)), bundle]
        guard try accepted.contains(pair) || host.isAccepted(as: use, by: CertificateDetails.all(in: bundle)) else {
            return false
        }
        accepted.insert(pair)
        return true
    }
}
