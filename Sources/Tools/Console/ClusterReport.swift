import Bytes
import CommandLine
import EtcdAPI
import LocalHost
import MemberControl

/// What one address returned.
struct MemberProbe: Sendable {
    var status: StatusResponse?
    /// Why there is no status.
    var failure: String = ""
    /// Some releases report their status only to root. `/health` then stands in for it.
    var isStatusDenied: Bool = false
    var healthFailure: String?
    /// In seconds.
    var roundTrip: Double?
    var zone: String?
    var metrics: MemberMetrics?
}

struct MemberSample: Sendable {
    let member: ClusterMember
    let probe: MemberProbe

    var responds: Bool { probe.status != nil || probe.metrics != nil }
    var hasLeader: Bool { probe.status.map { $0.leader != 0 } ?? probe.metrics?.hasLeader ?? false }
    var claimsLeadership: Bool { probe.status.map { $0.leader == member.id } ?? probe.metrics?.isLeader ?? false }
}

/// The health of a cluster and of each member, derived from one round of probes.
struct ClusterReport {
    /// Members are not probed at the same instant, so a busy cluster always shows some lag.
    private static let mostLag: UInt64 = 5_000

    /// Nil if the member list is unknown, and the samples are those of the configured endpoints.
    private let cluster: UInt64?
    private let samples: [MemberSample]
    /// In seconds of the Unix epoch.
    private let now: Double
    private let leader: MemberSample?

    init(cluster: UInt64?, _ samples: [MemberSample], now: Double) {
        self.cluster = cluster
        self.samples = samples.sorted { ($0.member.name, $0.member.id) < ($1.member.name, $1.member.id) }
        self.now = now
        leader = samples.filter(\.claimsLeadership).max { $0.probe.status?.raftTerm ?? 0 < $1.probe.status?.raftTerm ?? 0 }
    }

    private var voters: [MemberSample] { samples.filter { !$0.member.isLearner } }

    /// A leader that has lost its quorum steps down within an election timeout.
    var hasQuorum: Bool { samples.contains(where: \.hasLeader) }

    /// The best of the members' own, since clients fail over. It is derived for those that have none, such as etcd.
    var verdict: Verdict {
        let raised: [String] = samples.flatMap(alarms)
        return samples.filter(\.responds).map {
            $0.probe.metrics?.verdict ?? Verdict(reachesQuorum: $0.hasLeader && !$0.member.isLearner, alarms: raised)
        }.min() ?? .unavailable
    }

    /// How many more voters may fail. A Quorate leader also knows about members that cannot be reached from here.
    var failureTolerance: Int {
        guard hasQuorum else { return 0 }
        if let reported = leader?.probe.metrics?.failureTolerance.flatMap({ Int(exactly: $0) }) { return max(0, reported) }
        let healthy = voters.count { $0.hasLeader && lag(of: $0) ?? 0 <= Self.mostLag && !alarms(of: $0).contains("CORRUPT") }
        return max(0, healthy - (voters.count / 2 + 1))
    }

    /// The entries that the member has yet to apply, of those that the most advanced member has applied.
    func lag(of sample: MemberSample) -> UInt64? {
        sample.probe.status.map { own in
            samples.compactMap(\.probe.status?.raftAppliedIndex).reduce(own.raftAppliedIndex, max) - own.raftAppliedIndex
        }
    }

    /// Every member lists all alarms among its errors, as `memberID:1 alarm:NOSPACE`. The Alarm call would need a quorum.
    func alarms(of sample: MemberSample) -> [String] {
        let errors: [String] = samples.compactMap(\.probe.status).flatMap(\.errors)
        let lists: [[Substring]] = errors.map { $0.split(separator: " ") }
        // The alarm of a removed member still applies to the whole cluster.
        let others = samples.map(\.member.id).filter { $0 != sample.member.id }.map { Substring("memberID:\($0)") }
        let own = lists.filter { $0.count == 1 || ($0.count == 2 && !others.contains($0[0])) }
        return Set(own.compactMap(\.last).filter { $0.hasPrefix("alarm:") }.map { String($0.dropFirst("alarm:".count)) }).sorted()
    }

    /// Empty for a healthy member.
    func problems(of sample: MemberSample) -> [String] {
        guard !sample.member.name.isEmpty || !sample.member.clientURLs.isEmpty else { return ["Added, but not started"] }
        var problems: [String] = []
        if sample.probe.isStatusDenied, sample.responds {
            if let failure = sample.probe.healthFailure { problems.append("Its health check fails: " + failure) }
        } else if sample.probe.status == nil {
            problems.append((sample.responds ? "No status: " : "No response: ") + sample.probe.failure)
        }
        if sample.responds, !sample.hasLeader { problems.append("Has no leader") }
        if let reason = leader?.probe.metrics?.unhealthy[sample.member.name] {
            problems.append("The leader reports it as \(reason)")
        }
        if let lag = lag(of: sample), lag > Self.mostLag { problems.append("\(lag) entries behind") }
        problems += alarms(of: sample).map { $0 == "NOSPACE" ? "Quota exceeded: writes are refused" : "\($0) alarm" }
        if let own = sample.probe.metrics?.verdict, own != .readWrite, !sample.member.isLearner, problems.isEmpty {
            problems.append("Its " + own.text)
        }
        problems += (sample.probe.status?.errors ?? []).filter { error in
            error != "etcdserver: no leader" && !error.split(separator: " ").contains { $0.hasPrefix("alarm:") }
        }
        for link in leader?.probe.metrics?.brokenLinks ?? [] where link.contains(sample.member.name) {
            problems += link.subtracting([sample.member.name]).map { "Cannot reach " + $0 }
        }
        if sample.probe.metrics?.clockOffset ?? 0 != 0 { problems.append("Its clock differs from the other members'") }
        if sample.probe.metrics?.isDataDirectoryGone == true { problems.append("Its data directory is gone") }
        if let expiry = sample.probe.metrics?.certificateExpiry, expiry < now { problems.append("A certificate has expired") }
        return problems
    }

    private func role(of sample: MemberSample) -> String {
        if sample.member.isLearner { return "learner" }
        if sample.member.id == leader?.member.id { return "leader" }
        return sample.hasLeader ? "follower" : "voter"
    }

    /// Only the leader compacts, so its setting decides. An etcd leader gives no estimate.
    private var historyWarning: String? {
        if let metrics = leader?.probe.metrics, metrics.quorateVersion != nil { return metrics.historyWarning }
        return samples.compactMap(\.probe.metrics?.historyWarning).first
    }

    var json: JSON {
        .fields([
            "id": cluster.map { .string(hexadecimal($0)) }, "time": .measurement(now), "quorum": .bool(hasQuorum),
            "tolerance": .count(failureTolerance), "voters": .count(voters.count),
            "revision": samples.compactMap(\.probe.status?.header?.revision).max().map { .count($0) },
            "criticalZones": .strings(leader?.probe.metrics?.criticalZones ?? []), "members": .array(samples.map(row)),
            "historyWarning": historyWarning.map { .string($0) }, "verdict": .string(verdict.rawValue),
            "verdictText": .string(verdict.text),
        ])
    }

    private func row(_ sample: MemberSample) -> JSON {
        let (status, metrics) = (sample.probe.status, sample.probe.metrics)
        // Status has the quota since etcd 3.6.
        let quota: Double? = status.flatMap { $0.dbSizeQuota > 0 ? Double($0.dbSizeQuota) : nil } ?? metrics?.quota
        let size: Double? = status.map { Double($0.dbSize) } ?? metrics?.size
        return .fields([
            "id": .string(hexadecimal(sample.member.id)), "name": .string(sample.member.name),
            "urls": .strings(sample.member.clientURLs), "responds": .bool(sample.responds), "role": .string(role(of: sample)),
            "zone": .string(sample.probe.zone ?? ""), "version": .string(status?.version ?? ""),
            "lag": lag(of: sample).map { .count($0) }, "size": .measurement(size), "quota": .measurement(quota),
            "alarms": .strings(alarms(of: sample)), "certificateExpiry": .measurement(metrics?.certificateExpiry),
            "problems": .strings(problems(of: sample)), "roundTrip": .measurement(sample.probe.roundTrip),
            "counters": metrics?.counters, "used": .measurement(metrics?.used),
            "software": metrics.map { .string($0.quorateVersion.map { "Quorate " + $0 } ?? "etcd") },
        ])
    }
}
