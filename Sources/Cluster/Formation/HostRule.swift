import Pods
import Records

/// Decides the next step of `init --peers`. docs/design/enrolment.md gives the reasons.
public struct HostRule: Sendable {
    public enum Step: Equatable, Sendable {
        case wait(String)
        case stop(String)
        /// A backup of this cluster is a trace in the host's next report.
        case checkBackups
        /// It must be durable before the host reports it.
        case promise(HostPromise.Bootstrap)
        case bootstrap
        /// Through the member at this position.
        case join(Int)
    }

    private let survey: PeerSurvey
    private let own: Int

    /// - Parameter own: this host's position. If it has no member, the survey has its own report there.
    public init(_ survey: PeerSurvey, own: Int) { (self.survey, self.own) = (survey, own) }

    /// For a host that has a member: why the command must fail, or nil if there is nothing to change.
    /// - Parameter cluster: 0 if the member's first start would bootstrap one, and nil if it is not known.
    public func objection(toMember member: UInt64, of cluster: UInt64?) -> String? {
        if let reason = survey.twoClusters ?? cluster.flatMap(otherCluster) { return reason }
        guard survey.members.contains(where: { $0.cluster.removed.contains(member) }) else { return nil }
        return "this host was removed from the cluster: to add it again, run quorate leave, and then this command with --rejoin"
    }

    /// For a host without a member's data.
    /// - Parameter former: the cluster of the certificates that the host still has.
    public func next(_ promise: HostPromise, former: UInt64?, hasCheckedBackups: Bool) -> Step {
        if let reason = survey.twoClusters { return .stop(reason) }
        if let former, !survey.predecessors.contains(former), let reason = otherCluster(than: former) { return .stop(reason) }
        let reports: [HostReport?] = survey.reports
        let obstacle: BootstrapObstacle? = .init(among: reports.map { $0?.volume.state }, size: reports.count)
        switch obstacle {
        case .serving(let holders), .data(let holders):
            guard let (peer, cluster) = survey.members.first, cluster.isServing else {
                // A host with a promise has seen all peers empty, so these members are only just starting.
                let advice: String =
                    promise.bootstrap == nil ? "; if most members are lost for good, run quorate recover there" : ""
                return .wait("the members at \(survey.names(holders)) have no quorum yet" + advice)
            }
            return whyBound(promise, otherThan: reports[peer]?.bootstrap).map(Step.wait) ?? .join(peer)
        case .oldData, .silence, nil: break
        }
        if let reason = survey.refusal ?? disagreement { return .stop(reason) }
        if let reason = silenceOfOthers { return .wait(reason) }
        if case .oldData(let keepers) = obstacle {
            let traces: [String] = keepers.map { "\(survey.names([$0])): \(reports[$0]?.volume.reason ?? "")" }
            return .stop("no peer has a member, but a cluster may have existed:\n  " + traces.joined(separator: "\n  "))
        }
        guard obstacle == nil, let id = reports.first??.volume.unusedID else { return .wait("not all peers are empty") }
        if let reason = whyBound(promise, otherThan: id) { return .stop(reason) }
        guard hasCheckedBackups else { return .checkBackups }
        guard promise.bootstrap?.id == id else { return .promise(HostPromise.Bootstrap(first: survey.peers[0], id: id)) }
        guard own == 0 else { return .wait("\(survey.names([0])) is about to bootstrap the cluster") }
        let undecided: [Int] = reports.indices.filter { reports[$0]?.bootstrap != id }
        return undecided.isEmpty ? .bootstrap : .wait("\(survey.names(undecided)) must confirm that all peers are empty")
    }

    /// Delays a bootstrap, and also its resumption, because that disk may be an old image of a cluster that exists.
    public var silenceOfOthers: String? {
        var reasons: [String] = []
        for case (let peer, .silent(let reason)) in survey.responses.enumerated() where peer != own { reasons.append(reason) }
        return reasons.isEmpty ? nil : "every peer must run this command or its member; " + reasons.joined(separator: "; ")
    }

    private func otherCluster(than id: UInt64) -> String? {
        // A member that has just started for the first time may not have recorded its cluster yet.
        guard let other = survey.clusters.first, other.id != id, !survey.clusters.contains(where: { $0.peer == own }) else {
            return nil
        }
        return "this host's files are of another cluster, while \(survey.clusterText). "
            + "If that is the right one, run quorate leave --force here"
    }

    /// A promise ends when its first peer reports that it no longer pursues that bootstrap.
    private func whyBound(_ promise: HostPromise, otherThan id: UInt64?) -> String? {
        guard let given = promise.bootstrap, given.id != id else { return nil }
        if let report = survey.peers.firstIndex(of: given.first).flatMap({ survey.reports[$0] }),
            report.volume.cluster != nil || report.volume.state.hasLost(given.id) || given.id == promise.id
        {
            return nil
        }
        return "this host has promised to form a cluster with \(PeerList.text([given.first])), which may have created it. "
            + "If that host is gone for good, run quorate leave --force here"
    }

    private var disagreement: String? {
        var names: Set<String> = []
        for case (let peer, let report?) in survey.reports.enumerated() {
            guard report.peers == survey.peers else {
                return "--peers must be the same on all hosts, in the same order, but \(survey.names([peer])) has "
                    + PeerList.text(report.peers)
            }
            guard !report.expectsRestore || survey.reports.first??.expectsRestore != false else {
                return
                    "\(survey.names([peer])) has --from, but the first peer, which would restore, does not: pass it on every host"
            }
            guard names.insert(report.name).inserted else { return "several hosts are named \(report.name): pass --name" }
        }
        return nil
    }
}
