import Backup
import Bytes
import ClusterIdentity
import CommandLine
import EtcdAPI
import LinuxHost
import LocalHost
import Member
import OfflineMember
import Rebuild
import Records
import Telemetry

/// `quorate recover --lost`: a new cluster from this host's data.
public enum RecoveryCommand {
    public static let command: Command = Command(
        "recover", "",
        [Flag("lost", "NAME,...", "The voters that are lost. They must be off, and stay off.").once] + ClusterRebuild.flags,
        notes: """
            Run it on the surviving member with the newest log. The other members that respond join the new cluster, and old data \
            is kept. Without --lost or --cancel, nothing is changed.
            """,
        examples: [
            "Show the plan for going on without two of three members": "--lost node2,node3 --dry-run",
            "Carry it out": "--lost node2,node3",
        ], action: run)

    private static func run(_ words: CommandWords, _ layout: HostLayout) throws {
        let lost: [String] = (words.values["lost"] ?? "").split(separator: ",").map(String.init).sorted()
        let rebuild = try ClusterRebuild(.recover(lost: lost), words, layout, arguments: ["--lost", lost.joined(separator: ",")])
        try rebuild.run(SurvivorData(host: rebuild.host, lost: lost))
    }
}

private struct SurvivorData: RebuildData {
    let host: RebuildHost
    let lost: [String]
    var plannedBump: Int64 = 0
    /// The newest record in the backups. It may have names that only the lost members knew to be revoked.
    var stored: ClusterRecord?

    var question: String { "Are \(lost.joined(separator: ", ")) off? If not, there will be two clusters." }

    mutating func summary(_ plan: RebuildPlan, _ own: RebuildReport) throws -> [String] {
        plannedBump = plan.revisionBump
        CommandReport.set("may_lose_writes", .bool(plannedBump > 0))
        var lines: [String] = ["No acknowledged write is lost, and the revision stays."]
        if plannedBump > 0 {
            let age: String =
                host.lastUpdate.map { ", and at least \(AgeText.since($0)) old: it was last updated around \(TimeText.text($0))" }
                ?? ""
            lines = [
                "Writes that only the lost members stored are lost, even if acknowledged, and so are such changes to users and roles.",
                "The data of \(plan.own.label) is at revision \(own.revision)\(own.isRunning ? "" : " or later")\(age).",
                compareWithBackups(host.record(own), own.revision),
                "The revision rises by \(plannedBump), so that clients list again.",
            ]
        }
        if !plan.overrides.isEmpty {
            lines.append(
                "A lost host had begun a recovery or restore. If its new cluster had started, this undoes that, and its writes.")
        }
        let revoked: Set<String> = stored?.revoked.subtracting(host.record(own).revoked) ?? []
        lines += RestoreSource.lines(revoking: revoked)
        // Revocations are not in the log, so they can be lost even if no write is.
        if host.pki?.issuesCertificates == true {
            lines.append(
                "Revocations that only the lost members stored are lost. Afterwards, check quorate cert list, and revoke those names again."
            )
        }
        return lines + ["Leases get their full TTL."]
    }

    private mutating func compareWithBackups(_ record: ClusterRecord, _ revision: Int64) -> String {
        do {
            guard let location = host.layout.backups,
                let newest = try Progress.briefly({ try BackupQueries.newest(of: record, at: location) })
            else {
                return "This host knows no backup to compare with."
            }
            stored = newest.record
            return newest.revision <= revision
                ? "No backup has later writes."
                : "A backup is NEWER, with \(newest.state). To use it, recover, and then run: quorate restore latest --cluster-id "
                    + MemberIdentity.text(record.cluster)
        } catch { return "The backups could not be compared with it: \(error)" }
    }

    func build(_ directory: DataDirectory, founder: MemberRecord, _ plan: RebuildPlan) throws {
        if plannedBump == 0, plan.revisionBump > 0 {
            Progress.warn(
                "the log ends in a membership change, so acknowledged writes may be lost after all; raising the revision")
        }
        let data: RecoveredData = try RecoveredData.make(
            from: host.directory, into: directory, as: founder, revisionBump: plan.revisionBump)
        try host.catchUp(with: stored)
        CommandReport.merge(.fields(["start_revision": .count(data.revision), "may_lose_writes": .bool(plan.revisionBump > 0)]))
        print("The new cluster starts at revision \(data.revision).")
    }
}

extension RecoveredData {
    /// On a thread with a member's stack. Prints the warnings.
    @discardableResult
    static func make(from source: DataDirectory, into target: DataDirectory, as member: MemberRecord, revisionBump: Int64) throws
        -> RecoveredData
    {
        let data: RecoveredData = try DaemonThread.run("recovery", stack: stackForLog) {
            Result { try RecoveredData(from: source, into: target, on: LinuxDisk(), as: member, revisionBump: revisionBump) }
        }.get()
        data.warnings.forEach(Progress.warn)
        return data
    }
}
