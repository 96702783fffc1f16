import Activity
import Bytes
import EtcdAPI
import GRPC
import HTTP
import Host
import Member
import Records

/// `quorate.Diagnostics/Heartbeats`: sends the member's health to the proxies of one event loop, and takes their reports.
public final class HeartbeatService: GRPCStreamHandler {
    private final class Subscriber {
        let stream: GRPCStream
        let connection: ClientNotes
        let registration: ProxyRegistry.Registration
        /// Counted in regular heartbeats, so that a pause of the member does not count against the proxy.
        var reportAge: Int = 0
        var isQueued: Bool = false

        init(_ stream: GRPCStream, _ connection: ClientNotes, _ registration: ProxyRegistry.Registration) {
            (self.stream, self.connection, self.registration) = (stream, connection, registration)
        }
    }

    /// A host that loses power closes no connection, so proxies have to repeat their reports. In regular heartbeats.
    private static let reportAges: (due: Int, gone: Int) = (15, 18)
    /// Requests are served between the batches.
    private static let batchSize: Int = 64

    private let member: LoopMember
    private let limits: ClientLimits
    private let fleet: ProxyFleet
    private let silentPeers: () -> [UInt64]
    private var schedule: HeartbeatSchedule = HeartbeatSchedule()
    /// At most one for each connection.
    private var subscribers: [ObjectIdentifier: Subscriber] = [:]
    /// The calls for a single heartbeat that have not been answered yet.
    private var awaitingLeader: Set<ObjectIdentifier> = []
    private var queue: ArraySlice<Subscriber> = []
    private var nextBatch: DelayedCall?
    private var awaitsMember: Bool = false

    public init(_ member: LoopMember, _ limits: ClientLimits, _ fleet: ProxyFleet, silentPeers: @escaping () -> [UInt64]) {
        (self.member, self.limits, self.fleet, self.silentPeers) = (member, limits, fleet, silentPeers)
    }

    public var takesManyMessages: Bool { true }

    // The parameter's type is the protocol's; the bytes are decoded at once.
    public func received(_ message: UnsafeRawBufferPointer, on stream: GRPCStream) {
        guard !awaitingLeader.contains(ObjectIdentifier(stream)) else { return }
        let report: ProxyReport
        do { report = try ProxyReport(decoding: message) } catch { return stream.refuseMalformed(error) }
        if let subscriber = subscribers[ObjectIdentifier(stream)] {
            subscriber.reportAge = 0
            return fleet.change { $0.update(subscriber.registration, report, now: $1) }
        }
        guard !report.name.isEmpty, let connection = stream.connection else { return answerOnce(report, on: stream) }
        guard !exchange(&connection.notes.hasHeartbeatStream, with: true) else {
            return stream.finish(GRPCStatus(.alreadyExists, "quorate: this connection already has a heartbeat stream"))
        }
        subscribers[ObjectIdentifier(stream)] = Subscriber(
            stream, connection.notes, fleet.change { $0.register(report, from: connection.host, now: $1) })
        stream.send(current.encode)
    }

    private func answerOnce(_ report: ProxyReport, on stream: GRPCStream) {
        let padding: Int = min(report.padding.count, ProxyReport.longestPadding)
        awaitingLeader.insert(ObjectIdentifier(stream))
        member.whenCurrent(serializable: !report.isLinearizable, stream) { [self] in
            var heartbeat: MemberHeartbeat = current
            heartbeat.padding = [UInt8](repeating: 0, count: padding)
            stream.answer(heartbeat)
        }
    }

    public func halfClosed(_ stream: GRPCStream) { if !awaitingLeader.contains(ObjectIdentifier(stream)) { stream.finish() } }

    public func closed(_ stream: GRPCStream) {
        awaitingLeader.remove(ObjectIdentifier(stream))
        guard let subscriber = subscribers.removeValue(forKey: ObjectIdentifier(stream)) else { return }
        subscriber.connection.hasHeartbeatStream = false
        fleet.change { $0.markGone(subscriber.registration, now: $1) }
    }

    /// To be called at least twice a second.
    public func advance(now: Instant) {
        guard !subscribers.isEmpty, let reason = schedule.check(current, now: now) else { return }
        // A stalled member thread does not respond, and the heartbeat reports that.
        guard reason == .regular, member.port.stall == nil else { return sendToAll() }
        guard !exchange(&awaitsMember, with: true) else { return }
        member.submit(.ping) { [self] _ in
            awaitsMember = false
            ageReports()
            sendToAll()
        }
        member.endBurst()
    }

    private func ageReports() {
        for subscriber in subscribers.values {
            subscriber.reportAge += 1
            if subscriber.reportAge == Self.reportAges.gone { fleet.change { $0.markGone(subscriber.registration, now: $1) } }
        }
    }

    private func sendToAll() {
        queue = ArraySlice(Array(queue) + subscribers.values.filter { !exchange(&$0.isQueued, with: true) })
        if nextBatch == nil { sendBatch() }
    }

    /// A proxy that does not read misses heartbeats.
    private func sendBatch() {
        var heartbeat: MemberHeartbeat = current
        let plain: [UInt8] = heartbeat.encoded()
        heartbeat.wantsReport = true
        let asking: [UInt8] = heartbeat.encoded()
        for subscriber in queue.prefix(Self.batchSize) {
            subscriber.isQueued = false
            guard subscriber.stream.isOpen, subscriber.stream.queuedBytes == 0 else { continue }
            subscriber.stream.send { $0.append(subscriber.reportAge < Self.reportAges.due ? plain : asking) }
        }
        queue = queue.count > Self.batchSize ? queue.dropFirst(Self.batchSize) : []
        nextBatch = queue.isEmpty ? nil : DelayedCall(member.eventLoop, .microseconds(100)) { [self] in sendBatch() }
    }

    private var current: MemberHeartbeat {
        let published: Published = member.port.published
        let status: MemberStatus = published.status
        var response: StatusResponse = StatusResponse(header: status.header)
        response.header?.revision = published.view.currentRevision
        (response.leader, response.raftTerm, response.raftAppliedIndex) = (status.leader, status.term, status.appliedIndex)
        (response.version, response.isLearner) = (limits.etcdVersion, status.isLearner)
        response.errors = status.alarms.map(\.text)
        if let reason = status.whyItIsOutdated { response.errors.append(reason) }
        if let reason = member.port.whyItStandsStill {
            // Without its duration, which would count as a change each time.
            response.errors.append(member.port.hasLostDirectory ? reason : member.port.stallReason)
        } else if let reason = member.port.assessment.statusError {
            response.errors.append(reason)
        }
        var heartbeat: MemberHeartbeat = MemberHeartbeat()
        heartbeat.status = response
        heartbeat.canBeLinearizable = true
        heartbeat.intervalMilliseconds = UInt64(HeartbeatSchedule.interval.nanoseconds / 1_000_000)
        (heartbeat.zone, heartbeat.predecessors) = (limits.zone, limits.predecessors.suffix(3))
        (heartbeat.membersDigest, heartbeat.silentMembers) = (status.membersDigest, silentPeers())
        (heartbeat.successorAuthority, heartbeat.isAuthenticationEnabled) = (fleet.successorAuthority, published.hasUsers)
        return heartbeat
    }
}

extension MemberStatus {
    /// Changes when a member, or a member's client URL, does.
    var membersDigest: String {
        let members: [String] = membership.members.map { "\($0.id)\($0.clientURLs.joined(separator: ","))" }
        return String(CRC32C.update(0, Array(members.joined(separator: " ").utf8)), radix: 16)
    }
}
