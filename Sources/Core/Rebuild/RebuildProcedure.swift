import Host
import Member
import Raft
import Records

/// One run of `quorate recover` or `quorate restore`: suspends the members that respond, starts a new cluster on this host, and lets the
/// others join it. It has no clock and no sockets, and uses the disk only through ``RebuildFiles``.
///
/// An operation is unfinished until its command has reported success. Until then, the same command continues it.
public struct RebuildProcedure {
    private enum Phase {
        case begin
        case cancel(Suspension)
        case plan
        case select(Attempt)
        case confirm(Attempt)
        case build(Attempt)
        case suspend(Attempt)
        /// A recovery's data may have taken minutes, in which a lost member may have returned.
        case recheck(Attempt)
        case decide(Attempt)
        case resume(RebuildRecord)
        case exchange(RebuildRecord, isResumed: Bool)
        case start(RebuildRecord?)
        case rejoin(RebuildRecord, members: [MemberRecord] = [])
        case add(RebuildRecord, MemberID)
        case succeed(RebuildOutcome)
        case finish
        case abandon(Attempt, reason: String)
    }

    private struct Attempt {
        var plan: RebuildPlan
        let round: SuspensionRound
        let earlier: [RebuildRecord]
        var hasBegun: Bool = false
    }

    /// For members that are starting, and for a leader that has just lost its quorum.
    private static let settlingTime: Instant.Span = .seconds(10)

    private let request: RebuildRequest
    private let files: RebuildFiles
    private var random: SeededRandom
    private var phase: Phase = .begin
    /// When the present step began to wait.
    private var waitingSince: Instant?
    /// What the last round of suspension requests is waiting for.
    private var unsuspended: String = ""
    /// Whether this host's member was running when the plan was made.
    private var wasRunning: Bool = false

    public init(_ request: RebuildRequest, _ files: RebuildFiles, seed: UInt64) {
        (self.request, self.files, random) = (request, files, SeededRandom(seed: seed))
    }

    /// The first event is ``RebuildEvent/proceed``.
    public mutating func handle(_ event: RebuildEvent, now: Instant) -> RebuildEffect {
        do { return try step(event) } catch {
            let since: Instant = waitingSince ?? now
            waitingSince = since
            let reason: String = (error.isTemporary ? "timed out: " : "") + error.description
            switch phase {
            case .plan:
                return error.isTemporary && now - since < min(request.timeout, Self.settlingTime)
                    ? .wait(nil) : .fail(error.description)
            case _ where error.isTemporary && now - since < request.timeout: return .wait(error.description)
            case .select(let attempt), .confirm(let attempt), .build(let attempt), .suspend(let attempt), .recheck(let attempt),
                .decide(let attempt):
                (phase, waitingSince) = (.abandon(attempt, reason: reason), nil)
                return handle(.proceed, now: now)
            case .exchange, .start(.some), .rejoin, .add:
                return .fail(
                    "\(reason). The new cluster stays: run the same command again, or with --cancel to give up on the rest")
            case .abandon(_, let cause):
                return .fail("\(cause); the attempt could not be undone (\(reason)): run this again, or with --cancel")
            case .begin, .cancel, .resume, .start(nil), .succeed, .finish: return .fail(reason)
            }
        }
    }

    private mutating func step(_ event: RebuildEvent) throws(RebuildError) -> RebuildEffect {
        switch (phase, event) {
        case (_, .failed(let error)): throw error
        case (_, .proceed): return try act()
        case (.begin, .running(let own)): return try replaceUnfinished(own)
        case (.cancel(let suspension), .done):
            try release(suspension)
            return try enter(.start(nil))
        case (.plan, .surveyed(let survey)): return try plan(survey)
        case (.select(let attempt), .selected(let point)):
            if !request.isDryRun {
                try files.store(RestoreIntent(arguments: request.arguments, point: point, time: request.time))
            }
            return try enter(.confirm(attempt))
        case (.confirm(let attempt), .done): return try enter(request.kind == .restore ? .build(attempt) : .suspend(attempt))
        case (.build(let attempt), .done):
            return try enter(
                request.kind == .restore ? .suspend(attempt) : .recheck(attempt), after: "prepared the new cluster's data")
        case (.suspend(let attempt), .surveyed(let survey)): return try suspend(attempt, survey)
        case (.suspend(var attempt), .done):
            guard !attempt.hasBegun else { throw RebuildError("\(unsuspended) must stop", isTemporary: true) }
            attempt.hasBegun = true
            return try enter(.suspend(attempt), after: "began to suspend the members")
        case (.recheck(let attempt), .surveyed(let survey)):
            _ = try attempt.round.next(survey)
            return try enter(.decide(attempt))
        case (.resume(let record), .done): return try enter(.exchange(record, isResumed: true))
        case (.start(nil), .started(let isStarted)): return try enter(.succeed(isStarted ? .cancelled : .notStarted))
        case (.start(let record?), .started(let isStarted)):
            return try enter(isStarted || !record.successors.isEmpty ? .rejoin(record) : .succeed(.notStarted))
        case (.rejoin(let record, _), .running(let own)):
            guard let own, own.record?.id == record.id, own.leader != 0,
                own.members.contains(where: { $0.id == own.member && !$0.clientURLs.isEmpty })
            else { throw RebuildError("the member on this host must start", isTemporary: true) }
            phase = .rejoin(record, members: own.members)
            return .query(record.missing(from: own.members))
        case (.rejoin(let record, let members), .responses(let responses)): return try rejoin(record, members, responses)
        case (.add(let record, let id), .done):
            return try enter(
                .rejoin(record), after: "added \(record.successors.first { $0.id == id }?.old.label ?? "") as a learner")
        case (.succeed, .done): return try enter(.finish)
        default: throw RebuildError("internal error: the event does not answer the last effect")
        }
    }

    private mutating func enter(_ next: Phase, after step: String? = nil) throws(RebuildError) -> RebuildEffect {
        (phase, waitingSince) = (next, nil)
        return if let step { .progress(step) } else { try act() }
    }

    /// Begins the present phase, or tries it again.
    private mutating func act() throws(RebuildError) -> RebuildEffect {
        switch phase {
        case .begin: return try begin()
        case .cancel(let suspension): return .confirm(.release(mayUndoCluster: !suspension.overrides.isEmpty))
        case .plan, .suspend, .recheck: return .survey
        case .select:
            let isSuspended: Bool = try files.suspension()?.isOwn == true
            return .select(
                earlier: (try? files.intent())?.point(repeatedBy: request.arguments, at: request.time, isSuspended: isSuspended))
        case .confirm(let attempt): return .confirm(.rebuild(attempt.plan))
        case .build(let attempt):
            try files.removeStaged()
            let own: MemberRecord = attempt.round.suspension.initiator
            return .build(attempt.plan, founder: MemberRecord(id: newID(), name: request.name, peerURLs: own.peerURLs))
        case .decide(let attempt): return try decide(attempt)
        case .resume(let record): return .confirm(request.cancels ? .giveUp : .finish(record))
        case .exchange(let record, let isResumed):
            try files.finishReplacing()
            try files.store(nil)
            if request.cancels { try files.finishRecord() }
            return try enter(
                .start(request.cancels ? nil : record),
                after: isResumed ? nil : "moved the old data to \(files.kept(by: record.id).path)")
        case .start: return .startMember(wasRunning: wasRunning)
        case .rejoin(let record, _), .add(let record, _):
            phase = .rejoin(record)
            return .queryOwn
        case .succeed(let outcome): return .report(outcome)
        case .finish:
            if !request.cancels { try files.finishRecord() }
            return .exit
        case .abandon(let attempt, let reason):
            // The old cluster must not resume unasked if another may have replaced it.
            if attempt.plan.overrides.isEmpty, !request.isDryRun { try release(attempt.round.suspension) }
            // The reason may end with a list of backups.
            let separator: String = reason.contains("\n") ? "\n" : "; "
            return .fail(reason + separator + "no data was changed")
        }
    }

    // MARK: earlier runs

    private mutating func begin() throws(RebuildError) -> RebuildEffect {
        if let record = try files.unfinished() {
            // A later attempt has suspended that command's cluster, and must end first.
            if let later = try files.suspension(), later.state == .waiting {
                guard request.cancels || !request.repeats(record) else {
                    throw RebuildError("this member is " + later.explanation)
                }
            } else {
                return request.cancels || request.repeats(record) ? try enter(.resume(record)) : .queryOwn
            }
        }
        guard request.cancels else { return try enter(.plan) }
        guard let suspension = try files.suspension(), suspension.state == .waiting else {
            if !request.isDryRun { try files.store(nil) }
            return try enter(.succeed(.nothingToCancel))
        }
        guard suspension.isOwn else { throw RebuildError("this member is " + suspension.explanation) }
        return try enter(.cancel(suspension))
    }

    /// Another operation may begin once the unfinished one has nothing left to do.
    private mutating func replaceUnfinished(_ own: RebuildReport?) throws(RebuildError) -> RebuildEffect {
        if let record = try files.unfinished(), own.map({ record.next(members: $0.members, responses: [:]) }) != .finish {
            throw RebuildError(
                "\(record.commandLine) was interrupted after it had replaced the cluster: run it again, or with --cancel, first")
        }
        return try enter(.plan)
    }

    /// The others follow as soon as this member responds without its suspension.
    private func release(_ suspension: Suspension) throws(RebuildError) {
        if try files.suspension()?.id == suspension.id { try files.change(from: suspension.id, to: nil) }
        try files.removeStaged()
        if try files.suspension() == nil { try files.store(nil) }
    }

    // MARK: a new attempt

    private mutating func plan(_ survey: RebuildSurvey) throws(RebuildError) -> RebuildEffect {
        for report in survey.reports {
            guard let record = report.record, request.repeats(record) else { continue }
            throw RebuildError(
                "\(record.commandLine) has already replaced the cluster, but is unfinished: run it again on \(survey.label(report.member))"
            )
        }
        let plan: RebuildPlan = try RebuildPlan(request.kind, survey)
        guard request.kind != .recover(lost: []) else {
            throw RebuildError("no voter is lost: to start the members again, run this with --cancel")
        }
        let round: SuspensionRound = SuspensionRound(
            request.kind, plan, cluster: survey.own.cluster, id: request.id, peerURLs: request.peerURLs)
        wasRunning = survey.own.isRunning
        let attempt: Attempt = Attempt(plan: plan, round: round, earlier: survey.reports.compactMap(\.record))
        return try enter(request.kind == .restore ? .select(attempt) : .confirm(attempt))
    }

    private mutating func suspend(_ attempt: Attempt, _ survey: RebuildSurvey) throws(RebuildError) -> RebuildEffect {
        switch try attempt.round.next(survey) {
        case .install(let plan):
            var final: Attempt = attempt
            final.plan = plan
            let names: String = ([plan.own] + plan.participants).map(\.label).joined(separator: ", ")
            guard request.kind == .restore else { return try enter(.build(final), after: "suspended \(names)") }
            return try enter(
                .decide(final),
                after: "suspended \(names); for an undo, \(survey.label(survey.newest.member)) has the newest data")
        case .suspend(let requests, let waiting):
            unsuspended = waiting
            return .suspend(
                requests.compactMap { request in survey.members.first { $0.id == request.suspension.member }.map { ($0, request) }
                })
        }
    }

    /// This one write decides for the new cluster.
    private mutating func decide(_ attempt: Attempt) throws(RebuildError) -> RebuildEffect {
        let successors: [RebuildRecord.Successor] = attempt.plan.participants.map {
            .init(old: $0, id: $0.isStandby ? MemberIdentity.standbyID(random: newID()) : newID())
        }
        var replacing: Suspension = attempt.round.suspension
        let record: RebuildRecord = RebuildRecord(
            replacing, earlier: attempt.earlier, arguments: request.arguments, successors: successors)
        replacing.state = .replacing(record, nil)
        try files.change(from: request.id, to: replacing)
        return try enter(.exchange(record, isResumed: false), after: "ended the old cluster")
    }

    private mutating func rejoin(_ record: RebuildRecord, _ members: [MemberRecord], _ responses: [RebuildResponse])
        throws(RebuildError) -> RebuildEffect
    {
        let byID: [MemberID: RebuildResponse] = Dictionary(zip(record.missing(from: members).map(\.id), responses)) { first, _ in
            first
        }
        switch record.next(members: members, responses: byID) {
        case .finish: return try enter(.succeed(.running(members)))
        case .wait(let reason): throw RebuildError(reason, isTemporary: true)
        case .add(let learner):
            phase = .add(record, learner.id)
            return .addLearner(learner)
        }
    }

    private mutating func newID() -> MemberID { max(1, random.next()) }
}
