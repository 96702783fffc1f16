import Host
import Member
import Raft
import Records
import Simulation

/// An operator who changes the membership one step after the other, and repeats each request until the step is done.
final class MembershipDriver {
    enum Step: Equatable {
        case add(MemberID, isLearner: Bool)
        case promote(MemberID)
        /// The learner has `--auto-promote`.
        case awaitPromotion(MemberID)
        case remove(MemberID)
        /// `quorate leave` on all of these hosts at once.
        case leave([MemberID])
    }

    private unowned let cluster: SimulatedCluster
    private let clients: Clients
    private var steps: [Step] = []
    private var nextID: MemberID
    /// Machines that belong to no member: removed, or not added yet.
    private var outside: Set<MemberID> = []
    /// For each member that is leaving: when to repeat a request that got no response.
    private var leaveDeadlines: [MemberID: Instant] = [:]
    private let damage: DamageDriver

    init(_ cluster: SimulatedCluster, _ clients: Clients) {
        self.cluster = cluster
        self.clients = clients
        damage = DamageDriver(cluster)
        nextID = MemberID(cluster.options.founders + 1)
        cluster.schedule(after: .milliseconds(400)) { [unowned self] in try tick() }
    }

    var isIdle: Bool { steps.isEmpty && damage.isIdle }

    /// Members that belong to the cluster and are there.
    var present: [SimulatedMember] { cluster.members.filter { !$0.isGone && !outside.contains($0.id) } }

    private var isWhole: Bool { present.count >= 3 && present.allSatisfy(\.isRunning) && isIdle }

    /// Whether one may be lost for good. A change of the membership counts, as in etcd, for whoever has applied it: where the others do
    /// not know yet that somebody was removed, the majority they wait for may lack one member already.
    private var canSpareOne: Bool {
        let ids = present.map(\.id).sorted()
        return isWhole && present.allSatisfy { $0.published?.status.membership.members.map(\.id).sorted() == ids }
    }

    func strike(_ fault: Fault, _ member: SimulatedMember) throws {
        switch fault.kind {
        case .visitor(let isLearner):
            guard isIdle, present.allSatisfy(\.isRunning) else { return }
            let id = newMachine()
            steps = [.add(id, isLearner: isLearner)]
            let isPromoted = isLearner && fault.number % 2 == 0
            if isPromoted { steps = fault.number % 4 == 0 ? join(id) : steps + [.promote(id)] }
            // A learner that stayed would take the only place there is for learners.
            let isKept = (isPromoted || !isLearner) && fault.number % 3 == 0 && present.count >= 3
            let leaving = isKept ? member.id : id
            steps.append(fault.number % 5 < 2 ? .leave([leaving]) : .remove(leaving))
        case .twoLeaves:
            guard isWhole, let other = present.first(where: { $0 !== member }) else { return }
            // At least two voters remain. One alone would be stuck if it missed the last commit before the removed members exit.
            let (first, second, leave) = (join(newMachine()), join(newMachine()), [Step.leave([member.id, other.id])])
            steps = present.count > 3 ? leave + first + second : first + leave + second
        case .replacement:
            guard isWhole else { return }
            steps = [.remove(member.id), .add(newMachine(), isLearner: false)]
        case .lostDisk:
            guard canSpareOne else { return }
            if cluster.options.bug == .emptyComeback || fault.number % 2 == 0 { return try damage.empty(member) }
            try lose(member)
        case .damage(let kind, let number) where present.count == 1:
            // Its page file may need a backup, which takes an operator.
            guard isIdle, member.published?.status.readsAreLinearizable == true else { return }
            try damage.strike(member, kind == .pageFile ? .logEnd : kind, at: number)
        case .damage(let kind, let number):
            // An unverified copy would leave too few independent votes.
            guard canSpareOne, kind != .pageFile || present.allSatisfy({ $0.published?.status.integrity.copiedFrom == nil })
            else { return }
            try damage.strike(member, kind, at: number)
        default: break
        }
    }

    private func newMachine() -> MemberID {
        let id = nextID
        nextID += 1
        cluster.addMember(id)
        outside.insert(id)
        return id
    }

    private func join(_ id: MemberID) -> [Step] {
        cluster.member(id).adjustSettings = { ($0.autoPromote, $0.allowsTwoVoters) = (true, true) }
        return [.add(id, isLearner: true), .awaitPromotion(id)]
    }

    private func lose(_ member: SimulatedMember) throws {
        try cluster.wipe(member.id)
        outside.insert(member.id)
        steps = [.remove(member.id), .add(newMachine(), isLearner: false)]
    }

    // MARK: steps

    private func tick() throws {
        cluster.schedule(after: .milliseconds(400)) { [unowned self] in try tick() }
        if let member = try damage.supervise() { try lose(member) }
        guard let step = steps.first else { return }
        // What one member has applied is committed; without the member it adds there might never be a leader to ask. Whoever is removed
        // does not count: it is switched off, and the others have to know.
        if present.contains(where: { !isAbout($0, step) && $0.published.map { isDone(step, $0.status.membership) } ?? false }) {
            steps.removeFirst()
            return try finish(step)
        }
        guard let leader = cluster.leaders.first else { return }
        switch step {
        case .add(let id, let isLearner):
            var record = cluster.options.record(id)
            record.isLearner = isLearner
            clients.call(.changeMembership(.add(record)), at: leader.id)
        case .promote(let id): clients.call(.changeMembership(.promote(id)), at: leader.id)
        case .awaitPromotion: break
        case .remove(let id): clients.call(.changeMembership(.remove(id)), at: leader.id)
        case .leave(let ids): for id in ids { leave(id, orAt: leader.id) }
        }
    }

    private func leave(_ id: MemberID, orAt other: MemberID) {
        guard leaveDeadlines[id].map({ $0 <= cluster.now }) ?? true else { return }
        leaveDeadlines[id] = cluster.now + .seconds(10)
        clients.call(.leave(MemberIdentity.text(id)), at: cluster.member(id).isRunning ? id : other) { [unowned self] answer in
            if case .leaveEnded(.removed) = answer { return }
            leaveDeadlines[id] = nil
        }
    }

    private func isAbout(_ member: SimulatedMember, _ step: Step) -> Bool {
        if case .leave(let ids) = step { ids.contains(member.id) } else { step == .remove(member.id) }
    }

    private func isDone(_ step: Step, _ membership: MembershipRecord) -> Bool {
        switch step {
        case .add(let id, _): membership.members.contains { $0.id == id }
        case .promote(let id), .awaitPromotion(let id): membership.members.contains { $0.id == id && !$0.isLearner }
        case .remove(let id): membership.removed.contains(id)
        case .leave(let ids): ids.allSatisfy(membership.removed.contains)
        }
    }

    private func finish(_ step: Step) throws {
        cluster.say { "membership: \(step) done" }
        switch step {
        case .add(let id, _):
            outside.remove(id)
            try cluster.start(id)
        case .promote, .awaitPromotion: break
        case .leave(let ids): outside.formUnion(ids)
        case .remove(let id):
            outside.insert(id)
            if let member = cluster.members.first(where: { $0.id == id }), member.isRunning, id % 2 == 0 {
                // Some are switched off by their operator, the others have to find out.
                try cluster.stop(id)
            }
        }
    }
}
