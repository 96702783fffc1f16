import Bytes
import CommandLine
import DataFiles
import Enrolment
import Glibc
import LinuxHost
import Member
import Rebuild
import Records

/// The steps that `quorate recover` and `quorate restore` share: suspend the members that respond, start a new cluster on this host, and
/// let the others join it.
struct ClusterRebuild {
    /// Fills a new data directory for the founder.
    typealias Build = (_ directory: DataDirectory, _ founder: MemberRecord, _ plan: RebuildPlan) throws -> Void

    static let flags: [Flag] =
        [
            Flag(
                "cancel",
                "Undo an interrupted run. If its new cluster has started, give up on the members that have not joined it.")
        ]
        + Confirmation.flags + [Progress.timeoutFlag]
    /// For members that are starting, and for a leader that has just lost its quorum.
    private static let settlingSeconds: Int64 = 10

    let host: RebuildHost
    private let kind: RebuildPlan.Kind
    private let words: CommandWords
    /// Those that decide what is built.
    private let arguments: String
    private let timeout: Int64

    init(_ kind: RebuildPlan.Kind, _ words: CommandWords, _ layout: HostLayout, arguments: [String]) throws {
        (self.kind, self.words, self.arguments) = (kind, words, arguments.map(\.shellQuoted).joined(separator: " "))
        timeout = try words.timeout()
        host = try RebuildHost(layout)
    }

    /// Finishes or cancels an interrupted run. Returns false if a new one is to begin.
    func handlesEarlierRun() throws -> Bool {
        let suspension: Suspension? = try host.files.suspension()
        var record: RebuildRecord? = try host.files.record()
        if let suspension, suspension.isOwn, case .replacing(let new, _) = suspension.state { record = new }
        let unfinished: (record: RebuildRecord, command: String)? = record.flatMap { record in
            record.pendingArguments.map { (record, "quorate \(record.command) \($0)") }
        }
        if words.isOn("cancel") {
            try cancel(suspension, unfinished?.record)
            return true
        }
        guard let (record, command) = unfinished else { return false }
        let isRepeated: Bool = record.command == kind.command && record.pendingArguments == arguments
        // A restore must not pass for done because of an earlier one that has completed by itself.
        if !isRepeated || kind == .restore, try isComplete(record) {
            if !words.isOn("dry-run") { try host.change { try $0.finishRecord() } }
            return false
        }
        guard isRepeated else {
            throw CommandFailure(
                "\(command) was interrupted after it had replaced the cluster: run it again, or with --cancel, first")
        }
        guard try Confirmation(words).approves(["Finish the interrupted \(command), whose new cluster exists."], question: nil)
        else { return true }
        try host.change { try $0.finishReplacing() }
        try bringUp(record)
        return true
    }

    private func isComplete(_ record: RebuildRecord) throws -> Bool {
        guard let own = try host.runningReport() else { return false }
        return record.next(members: own.members, responses: [:]) == .finish
    }

    private func cancel(_ suspension: Suspension?, _ unfinished: RebuildRecord?) throws {
        let confirmation = Confirmation(words)
        if unfinished != nil {
            let plan: String = "Keep the new cluster. Members that have not joined it exit, and need quorate leave and join."
            guard try confirmation.approves([plan], question: nil) else { return }
            try host.change { try $0.finishReplacing() }
            try host.change { try $0.finishRecord() }
        } else {
            guard let suspension, suspension.state == .waiting else { return print("There is nothing to cancel on this host.") }
            guard suspension.isOwn else { throw CommandFailure("this member is " + suspension.explanation) }
            let question: String? =
                suspension.overrides.isEmpty
                ? nil : "A lost host may have started a new cluster. Go back to the old one and its revision?"
            guard try confirmation.approves(["Start the suspended members again, with their data."], question: question) else {
                return
            }
            try release(suspension)
        }
        if try host.startMember() { print("Cancelled. quorate status shows when the members serve again.") }
    }

    /// The others follow as soon as this member responds without its suspension.
    private func release(_ suspension: Suspension) throws {
        try host.change { files in
            if try files.suspension()?.id == suspension.id { try files.change(from: suspension.id, to: nil) }
            try files.removeStaged()
        }
    }

    func plan() throws -> (plan: RebuildPlan, own: RebuildReport) {
        var last: RebuildError?
        do {
            return try RebuildHost.retry(seconds: min(timeout, Self.settlingSeconds), reports: false) {
                do {
                    let survey: RebuildSurvey = try host.survey()
                    return (try RebuildPlan(kind, survey), survey.own)
                } catch let error as RebuildError {
                    last = error
                    throw error
                }
            }
        } catch let error as EnrolmentError { throw CommandFailure(last?.description ?? error.description) }
    }

    /// - Parameters:
    ///   - summary: what the new cluster holds, and what is lost.
    ///   - buildsFirst: the data does not depend on the members' logs, and so is built before any is suspended.
    func run(
        _ plan: RebuildPlan, _ own: RebuildReport, summary: [String], question: String, buildsFirst: Bool,
        _ build: @escaping Build
    )
        throws
    {
        let time: String = CalendarTime(seconds: SystemClock.wallSeconds()).formatted("%Y%m%dT%H%M%SZ")
        let id: String = time + "-" + SystemRandom.bytes(4).map(GoText.hexadecimal).joined()
        let round = SuspensionRound(kind, plan, cluster: own.cluster, id: id)
        guard try Confirmation(words).approves(steps(plan, id: id) + summary, question: question) else { return }
        let record: RebuildRecord
        do {
            if buildsFirst { try stage(plan, build) }
            let final: RebuildPlan = try suspend(round)
            if !buildsFirst {
                try stage(final, build)
                // That may have taken minutes, in which a lost member may have returned.
                _ = try round.next(RebuildHost.retry(seconds: timeout, host.survey))
            }
            let successors: [RebuildRecord.Successor] = final.participants.map { old in
                let random: UInt64 = max(1, SystemRandom.number())
                return .init(old: old, id: old.isStandby ? MemberIdentity.standbyID(random: random) : random)
            }
            record = RebuildRecord(round.suspension, earlier: own.record, arguments: arguments, successors: successors)
            var replacing: Suspension = round.suspension
            replacing.state = .replacing(record, nil)
            try host.change { try $0.change(from: id, to: replacing) }
        } catch {
            // The old cluster must not resume unasked if another may have replaced it.
            if plan.overrides.isEmpty { try release(round.suspension) }
            throw CommandFailure("\(error); no data was changed")
        }
        Progress.done("ended the old cluster")
        try host.change { try $0.finishReplacing() }
        Progress.done("moved the old data to \(host.files.kept(by: id).path)")
        try bringUp(record)
    }

    private func steps(_ plan: RebuildPlan, id: String) -> [String] {
        let (others, absent): ([String], [String]) = (plan.participants.map(\.label), plan.absent.map(\.label))
        return [
            "Stop \(([plan.own.label] + others).joined(separator: ", ")), and keep the old data in member/before-\(id).",
            "Start a cluster with a new ID on \(plan.own.label)"
                + (others.isEmpty ? "." : ", and add \(others.joined(separator: ", ")) to it."),
        ] + (absent.isEmpty ? [] : ["Leave out \(absent.joined(separator: ", ")), whose data cannot rejoin."])
    }

    private func stage(_ plan: RebuildPlan, _ build: Build) throws {
        try host.change { try $0.removeStaged() }
        let configuration = host.configuration
        // The data may have moved to another address with its disk.
        let isConfigured: Bool = configuration.explicitSettings.contains("initial-advertise-peer-urls")
        let founder = MemberRecord(
            id: max(1, SystemRandom.number()), name: configuration.name,
            peerURLs: isConfigured ? configuration.initialAdvertisePeerURLs.map(\.description) : plan.own.peerURLs)
        try RestoreTarget(host.files.staged).create { (directory) throws(CommandFailure) in
            do { try build(directory, founder, plan) } catch { throw CommandFailure(reason: error) }
        }
        Progress.done("prepared the new cluster's data")
    }

    private func suspend(_ round: SuspensionRound) throws -> RebuildPlan {
        var isBegun: Bool = false
        let plan: RebuildPlan = try RebuildHost.retry(seconds: timeout) {
            let survey: RebuildSurvey = try host.survey()
            switch try round.next(survey) {
            case .install(let plan): return plan
            case .suspend(let requests, let waiting):
                if let own = requests.first(where: \.suspension.isOwn) { _ = try host.ownReport(after: own) }
                let others: [(member: MemberRecord, request: SuspendRequest?)] = requests.compactMap { request in
                    survey.members.first { $0.id == request.suspension.member && !request.suspension.isOwn }.map { ($0, request) }
                }
                _ = host.query(others)
                if !isBegun, !requests.isEmpty { Progress.done("began to suspend the members") }
                isBegun = isBegun || !requests.isEmpty
                throw RebuildError("\(waiting) must stop", isTemporary: true)
            }
        }
        Progress.done("suspended \(([plan.own] + plan.participants).map(\.label).joined(separator: ", "))")
        return plan
    }

    private func bringUp(_ record: RebuildRecord) throws {
        if try host.startMember() || !record.successors.isEmpty {
            let members: [MemberRecord]
            do { members = try RebuildHost.retry(seconds: timeout) { try advance(record) } } catch {
                throw CommandFailure(
                    "\(error). The new cluster stays: run the same command again, or with --cancel to give up on the rest")
            }
            let voters: Int = members.count { !$0.isLearner }
            print("The new cluster is running, with \(members.map(\.label).sorted().joined(separator: ", ")).")
            let command: String = host.configuration.pkiDirectory.isEmpty ? "ctl member add" : "invite member"
            if voters < 3, host.configuration.statefulSetSizeFile.isEmpty {
                print("It tolerates no failure until it has three voters. To add one, run: quorate \(command)")
            }
        }
        try host.change { try $0.finishRecord() }
    }

    /// Throws until all have joined.
    private func advance(_ record: RebuildRecord) throws -> [MemberRecord] {
        guard let own = try host.runningReport(), own.record?.id == record.id, own.leader != 0,
            own.members.contains(where: { $0.id == own.member && !$0.clientURLs.isEmpty })
        else { throw RebuildError("the member on this host must start", isTemporary: true) }
        let waiting: [MemberRecord] = record.missing(from: own.members)
        let responses = zip(waiting.map(\.id), host.query(waiting.map { ($0, nil) }))
        switch record.next(members: own.members, responses: Dictionary(responses) { first, _ in first }) {
        case .finish: return own.members
        case .wait(let reason): throw RebuildError(reason, isTemporary: true)
        case .add(let learner):
            let name: String = record.successors.first { $0.id == learner.id }?.old.label ?? learner.label
            try host.addLearner(learner)
            Progress.done("added \(name) as a learner")
            throw RebuildError("\(name) is catching up", isTemporary: true)
        }
    }
}
