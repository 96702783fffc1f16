import Bytes
import CommandLine
import DataFiles
import Glibc
import Host
import LinuxHost
import LocalHost
import Member
import Rebuild
import Records
import Telemetry

/// The new cluster's data, which is all that `quorate recover` and `quorate restore` differ in.
protocol RebuildData {
    var question: String { get }
    /// Returns the recovery point.
    mutating func select(earlier: String?, _ own: RebuildReport) throws -> String
    /// What the new cluster holds, and what is lost.
    mutating func summary(_ plan: RebuildPlan, _ own: RebuildReport) throws -> [String]
    func build(_ directory: DataDirectory, founder: MemberRecord, _ plan: RebuildPlan) throws
}

/// Carries out a ``RebuildProcedure``.
struct ClusterRebuild {
    static let flags: [Flag] =
        [
            Flag(
                "cancel",
                "Undo an interrupted run. If its new cluster has started, give up on the members that have not joined it.")
        ]
        + Confirmation.flags + [Progress.timeoutFlag]

    let host: RebuildHost
    private let confirmation: Confirmation
    private var request: RebuildRequest

    init(_ kind: RebuildPlan.Kind, _ words: CommandWords, _ layout: HostLayout, arguments: [String]) throws {
        let timeout: Int64 = min(try words.timeout(), 365 * 86_400)
        (host, confirmation) = (try RebuildHost(layout), Confirmation(words))
        request = RebuildRequest(
            kind, arguments: arguments.map(\.shellQuoted).joined(separator: " "), id: Self.newID(), name: host.configuration.name,
            time: SystemClock.wallSeconds(), timeout: .seconds(timeout))
        (request.cancels, request.isDryRun) = (words.isOn("cancel"), words.isOn("dry-run"))
        if !request.cancels { try host.requireAddress() }
        if host.configuration.explicitSettings.contains("initial-advertise-peer-urls") {
            request.peerURLs = host.configuration.initialAdvertisePeerURLs.map(\.description)
        }
    }

    static func newID() -> String {
        CalendarTime(seconds: SystemClock.wallSeconds()).formatted("%Y%m%dT%H%M%SZ") + "-"
            + SystemRandom.bytes(4).map(GoText.hexadecimal).joined()
    }

    func run(_ data: some RebuildData) throws {
        var procedure: RebuildProcedure = RebuildProcedure(request, host.files, seed: SystemRandom.number())
        var (data, event, shown): (any RebuildData, RebuildEvent, String?) = (data, .proceed, nil)
        var exitCode: Int32 = 1
        while true {
            // The member must be able to change the files too.
            switch HostLayout.asOwner(of: host.directory.memberPath, { procedure.handle(event, now: SystemClock.now()) }) {
            case .fail(let reason): throw CommandFailure(reason, exitCode: exitCode)
            case .wait(let reason):
                if let reason, exchange(&shown, with: reason) != reason { Progress.note("waiting: \(reason)") }
                Progress.pause()
                event = .proceed
            case let effect:
                do {
                    guard let next = try perform(effect, &data) else { return }
                    event = next
                } catch {
                    exitCode = (error as? CommandFailure)?.exitCode ?? 1
                    event = .failed(error as? RebuildError ?? RebuildError("\(error)"))
                }
            }
        }
    }

    /// nil ends the command.
    private func perform(_ effect: RebuildEffect, _ data: inout any RebuildData) throws -> RebuildEvent? {
        switch effect {
        case .survey: return .surveyed(try host.survey())
        case .select(let earlier): return .selected(point: try data.select(earlier: earlier, host.ownReport()))
        case .confirm(let proposal): return try approves(proposal, &data) ? .done : nil
        case .build(let plan, let founder):
            try RestoreTarget(host.files.staged).create { [data] (directory) throws(CommandFailure) in
                do { try data.build(directory, founder: founder, plan) } catch { throw CommandFailure(reason: error) }
            }
        case .suspend(let requests):
            if let own = requests.first(where: \.request.suspension.isOwn) { _ = try host.ownReport(after: own.request) }
            _ = host.query(requests.filter { !$0.request.suspension.isOwn }.map { ($0.member, $0.request) })
        case .startMember(let wasRunning): return .started(try host.startMember(wasRunning: wasRunning))
        case .queryOwn: return .running(try host.runningReport())
        case .query(let members): return .responses(host.query(members.map { ($0, nil) }))
        case .addLearner(let learner): try host.addLearner(learner)
        case .progress(let step):
            Progress.done(step)
            return .proceed
        case .report(let outcome):
            report(outcome)
            fflush(nil)
        case .exit, .fail, .wait: return nil
        }
        return .done
    }

    private func approves(_ proposal: RebuildProposal, _ data: inout any RebuildData) throws -> Bool {
        switch proposal {
        case .rebuild(let plan):
            CommandReport.merge(
                .fields([
                    "members": .array(([plan.own.label] + plan.participants.map(\.label)).map(JSON.string)),
                    "left_out": .array(plan.absent.map { .string($0.label) }),
                ]))
            return try confirmation.approves(
                steps(plan, id: request.id) + data.summary(plan, host.ownReport()), question: data.question)
        case .finish(let record):
            return try confirmation.approves(
                [
                    "Finish the interrupted \(record.commandLine) (\(record.id)), whose new cluster exists.",
                    "Keep its recovery point, and all writes since. To begin a new one, run the command again afterwards.",
                ], question: nil)
        case .giveUp:
            return try confirmation.approves(
                ["Keep the new cluster. Members that have not joined it exit, and need quorate leave and join."], question: nil)
        case .release(let mayUndoCluster):
            return try confirmation.approves(
                ["Start the suspended members again, with their data."],
                question: mayUndoCluster
                    ? "A lost host may have started a new cluster. Go back to the old one and its revision?" : nil)
        }
    }

    private func steps(_ plan: RebuildPlan, id: String) -> [String] {
        let (others, absent): ([String], [String]) = (plan.participants.map(\.label), plan.absent.map(\.label))
        return [
            "Stop \(([plan.own.label] + others).joined(separator: ", ")), and keep the old data in member/\(OldData.before(id).name).",
            "Start a cluster with a new ID on \(plan.own.label)"
                + (others.isEmpty ? "." : ", and add \(others.joined(separator: ", ")) to it."),
        ] + (absent.isEmpty ? [] : ["Leave out \(absent.joined(separator: ", ")), whose data cannot rejoin."])
    }

    private func report(_ outcome: RebuildOutcome) {
        switch outcome {
        case .notStarted: break
        case .nothingToCancel: print("There is nothing to cancel on this host.")
        case .cancelled:
            CommandReport.markChanged()
            print("Cancelled. quorate status shows when the members serve again.")
        case .running(let members):
            CommandReport.markChanged()
            CommandReport.set("members", .array(members.map { .string($0.label) }))
            print("The new cluster is running, with \(members.map(\.label).sorted().joined(separator: ", ")).")
            guard members.count(where: { !$0.isLearner }) < 3, host.configuration.statefulSetSizeFile.isEmpty else { return }
            let command: String = host.configuration.pkiDirectory.isEmpty ? "ctl member add" : "invite member"
            print("It tolerates no failure until it has three voters. To add one, run: quorate \(command)")
        }
    }
}

extension RebuildData {
    /// A recovery has no choice of recovery point.
    func select(earlier: String?, _ own: RebuildReport) -> String { "" }
}
