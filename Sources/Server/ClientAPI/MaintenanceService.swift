import Bytes
import EtcdAPI
import GRPC
import MVCC
import Member
import NIOCore
import Records
import StateMachine

/// `etcdserverpb.Maintenance`, but for snapshots.
final class MaintenanceService {
    private let member: LoopMember
    /// The pool that hashes also prepares WAL segments, which must not wait behind a flood.
    private lazy var hashing = FairLimiter(SharedThreads(count: 1), on: member.eventLoop)
    private let limits: ClientLimits
    private let metrics: ClientMetrics
    private lazy var statuses = UnaryHandler { [unowned self] in status($0, $1) }
    private lazy var alarms = UnaryHandler(AlarmRequest.self) { [unowned self] in alarm($0, $1) }
    private lazy var defragmentations = UnaryHandler { [unowned self] in defragment($0, $1) }
    private lazy var hashes = UnaryHandler { [unowned self] in hash($0, $1) }
    private lazy var keyValueHashes = UnaryHandler(HashKVRequest.self) { [unowned self] in hashKeyValues($0, $1) }
    private lazy var leaderMoves = UnaryHandler(MoveLeaderRequest.self) { [unowned self] in moveLeader($0, $1) }
    private lazy var downgrades = UnaryHandler(DowngradeRequest.self) { [unowned self] in downgrade($0, $1) }

    init(_ member: LoopMember, _ limits: ClientLimits, _ metrics: ClientMetrics) {
        self.metrics = metrics
        self.member = member
        self.limits = limits
    }

    func handler(_ procedure: Procedure) -> (any GRPCStreamHandler)? {
        switch procedure {
        case .maintenanceAlarm: alarms
        case .maintenanceDefragment: defragmentations
        case .maintenanceHash: hashes
        case .maintenanceHashKV: keyValueHashes
        case .maintenanceMoveLeader: leaderMoves
        case .maintenanceDowngrade: downgrades
        case .maintenanceStatus: statuses
        default: nil
        }
    }

    private func status(_ message: UnsafeRawBufferPointer, _ stream: GRPCStream) {
        let status = member.published.status
        var response = StatusResponse(header: member.headerWithRevision)
        response.version = limits.etcdVersion
        response.dbSize = status.pageFileSize
        response.leader = status.leader
        response.raftIndex = status.commitIndex
        response.raftTerm = status.term
        response.raftAppliedIndex = status.appliedIndex
        response.dbSizeInUse = status.pageFileSizeInUse
        response.isLearner = status.isLearner
        if !status.hasLeader { response.errors.append(EtcdError.noLeader.message) }
        if let reason = member.port.whyItStandsStill ?? member.port.assessment.statusError { response.errors.append(reason) }
        if let hold = status.hold, hold != .catchingUp { response.errors.append(hold.reason) }
        for alarm in status.alarms { response.errors.append(alarm.text) }
        for difference in status.differences where difference.verdict != .alarm { response.errors.append(difference.text) }
        if let text = status.abstention { response.errors.append(text) }
        response.errors += status.forks.map(\.text)
        if let text = status.counts.textOfV2Writes { response.errors.append(text) }
        if limits.behavesAsMinor >= 6 {
            response.storageVersion = status.membership.clusterVersion.map(\.description) ?? ""
            response.dbSizeQuota = status.quota ?? 0
            response.downgradeInfo = DowngradeInfo(
                enabled: status.membership.downgrade?.isEnabled ?? false,
                targetVersion: status.membership.downgrade?.targetVersion ?? "")
        }
        let digest: String = status.membersDigest
        stream.send { response.encode(into: &$0) }
        stream.finish(
            metadata: StatusTrailers(zone: limits.zone, membersDigest: digest, predecessors: limits.predecessors).fields)
    }

    private func alarm(_ request: AlarmRequest, _ stream: GRPCStream) {
        if let refusal = member.refusal(request.action == .get ? .anyUser : .root, of: stream) { return stream.refuse(refusal) }
        if let refusal = RequestCheck.refusal(of: request) { return stream.finish(GRPCStatus(.invalidArgument, refusal)) }
        guard request.action == .get, member.limitsWrites(of: stream) else {
            return member.propose(.alarm(request), for: stream) { stream.answer($0) }
        }
        member.whenCurrent(serializable: false, stream) { [member] in
            let alarms: [AlarmMember] = AlarmTable(member.published.status.alarms).of(request.alarm)
            stream.answer(AlarmResponse(header: member.headerWithRevision, alarms: alarms))
        }
    }

    private func defragment(_ message: UnsafeRawBufferPointer, _ stream: GRPCStream) {
        let began = NIODeadline.now()
        metrics.defragmentationsInFlight.add(1)
        waitForDefragmentation(stream) { [unowned self] answer in
            metrics.defragmentationsInFlight.add(-1)
            metrics.defragmentationDuration.observe(since: began)
            switch answer {
            case .done: stream.answer(DefragmentResponse())
            case .notDefragmented(.readers):
                let reason: String = "a snapshot, a hash or a slow client still reads the old pages"
                stream.finish(GRPCStatus(.failedPrecondition, "quorate: defragmentation continues in the background: \(reason)"))
            case .notDefragmented(.diskFull):
                stream.finish(GRPCStatus(.resourceExhausted, "quorate: defragmentation cannot finish: no space left on device"))
            default: stream.answer(answer)
            }
        }
    }

    /// The member reports blocking readers after about a second. The request is repeated until just enough time is left to return the error.
    private func waitForDefragmentation(_ stream: GRPCStream, _ completion: @escaping (MemberAnswer) -> Void) {
        let began: NIODeadline = .now()
        member.submit(.defragment) { [unowned self] answer in
            let nextReport: NIODeadline = .now() + min(.now() - began, .seconds(3)) + .milliseconds(500)
            guard case .notDefragmented(.readers) = answer, stream.isOpen, nextReport.uptimeNanoseconds < stream.deadline ?? .max
            else {
                return completion(answer)
            }
            waitForDefragmentation(stream, completion)
        }
    }

    /// The whole page file but the applied index and term, as of a commit that holds everything applied so far.
    private func hash(_ message: UnsafeRawBufferPointer, _ stream: GRPCStream) {
        hashing.run(for: stream) { [unowned self] finished in
            let began = NIODeadline.now()
            member.submit(.commitPages) { [unowned self] answer in
                guard case .done = answer else {
                    stream.answer(answer)
                    return finished()
                }
                let view = member.port.published.view
                member.hash(.awaited, { PagesHashing(view) }) { [unowned self] result in
                    defer { finished() }
                    metrics.hashDuration.observe(since: began)
                    switch result {
                    case .success(let hash):
                        var header = member.headerWithRevision
                        header.revision = view.currentRevision
                        stream.answer(HashResponse(header: header, hash: hash))
                    case .failure(let error): stream.finish(GRPCStatus(.internal, "\(error)"))
                    }
                }
            }
        }
    }

    private func hashKeyValues(_ request: HashKVRequest, _ stream: GRPCStream) {
        if let stored = member.published.status.storedHash(at: request.revision) { return answer(stored, stream) }
        hashing.run(for: stream) { [unowned self] finished in
            let began = NIODeadline.now()
            let view = member.published.view
            member.hash(view, at: request.revision, .awaited) { [unowned self] result in
                defer { finished() }
                metrics.hashByRevisionDuration.observe(since: began)
                switch result {
                case .success(let hash): answer(hash, stream)
                case .failure(StoreError.compacted): stream.refuse(.compacted)
                case .failure(StoreError.futureRevision): stream.refuse(.futureRevision)
                case .failure(let error): stream.finish(GRPCStatus(.internal, "\(error)"))
                }
            }
        }
    }

    private func answer(_ hash: KeyValueHash, _ stream: GRPCStream) {
        var response = HashKVResponse(header: member.headerWithRevision)
        response.hash = hash.hash
        response.compactRevision = hash.compactRevision
        if limits.behavesAsMinor >= 6 { response.hashRevision = hash.revision }
        stream.answer(AttributedHash(response, copiedFrom: member.published.status.integrity.copiedFrom ?? 0))
    }

    private func moveLeader(_ request: MoveLeaderRequest, _ stream: GRPCStream) {
        member.submit(.moveLeader(to: request.targetID)) { answer in
            guard case .done = answer else { return stream.answer(answer) }
            stream.answer(MoveLeaderResponse())
        }
    }

    private func downgrade(_ request: DowngradeRequest, _ stream: GRPCStream) {
        switch request.action {
        case .cancel: member.whenCurrent(serializable: false, stream) { [unowned self] in cancelDowngrade(stream) }
        case .validate, .enable:
            guard let target = DowngradeTarget(request.version) else { return stream.refuse(.wrongDowngradeVersionFormat) }
            member.whenCurrent(serializable: false, stream) { [unowned self] in
                downgrade(to: target, enables: request.action == .enable, stream)
            }
        case .unrecognized: stream.finish(GRPCStatus(.unknown, "etcdserver: unknown method"))
        }
    }

    private func downgrade(to target: DowngradeTarget, enables: Bool, _ stream: GRPCStream) {
        let membership = member.published.status.membership
        guard let version = membership.clusterVersion else { return stream.refuse(.clusterVersionUnavailable) }
        // One minor release at a time is all that is ever allowed. Members of 3.4 would end by the entry, and lead nowhere lower.
        guard target.major == version.major, target.minor == version.minor - 1, !membership.worksAs34 else {
            return stream.refuse(.invalidDowngradeTargetVersion)
        }
        if membership.downgrade?.isEnabled ?? false { return stream.refuse(.downgradeInProcess) }
        if enables { setDowngrade(true, "\(target.major).\(target.minor).0", stream) } else { answerDowngrade(stream) }
    }

    private func cancelDowngrade(_ stream: GRPCStream) {
        if member.published.status.membership.downgrade?.isEnabled ?? false { return setDowngrade(false, "", stream) }
        // From 3.6 on that there is nothing to cancel is no error.
        if limits.behavesAsMinor >= 6 { answerDowngrade(stream) } else { stream.refuse(.noInflightDowngrade) }
    }

    private func setDowngrade(_ enabled: Bool, _ version: String, _ stream: GRPCStream) {
        member.propose(.downgradeInfoSet(DowngradeInfoSetRequest(enabled: enabled, ver: version)), for: stream) {
            [unowned self] answer in
            guard case .applied(.response) = answer else { return stream.answer(answer) }
            answerDowngrade(stream)
        }
    }

    /// With the cluster's version, which is told with three numbers up to 3.5 and with two from 3.6 on.
    private func answerDowngrade(_ stream: GRPCStream) {
        let version = member.published.status.membership.clusterVersion
        let text = version.map { limits.behavesAsMinor >= 6 ? "\($0.major).\($0.minor)" : $0.description } ?? ""
        stream.answer(DowngradeResponse(header: member.headerWithRevision, version: text))
    }
}

/// A target such as "3.5" or "3.5.0".
private struct DowngradeTarget {
    let major: Int
    let minor: Int

    init?(_ text: String) {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false).map { Int($0) }
        guard (2...3).contains(parts.count), let major = parts[0], let minor = parts[1], !parts.contains(nil) else { return nil }
        self.major = major
        self.minor = minor
    }
}

extension AlarmMember {
    /// As Go prints the message, which is what status answers carry.
    var text: String {
        let kind =
            switch alarm {
            case .nospace: "NOSPACE"
            case .corrupt: "CORRUPT"
            default: "NONE"
            }
        // Go leaves zeroes out.
        return (memberID == 0 ? "" : "memberID:\(memberID) ") + "alarm:\(kind) "
    }
}

extension DataDifference {
    /// For people: no alarm is raised, so this is all that says it.
    var text: String {
        let whom = "member \(MemberIdentity.text(member)) has data that differs from "
        let place = " at revision \(revision), compacted at \(compactRevision)"
        return whom + (verdict == .undecided ? "the leader" : "the majority") + place
    }
}
