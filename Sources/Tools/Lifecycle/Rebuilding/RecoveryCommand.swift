import CommandLine
import EtcdAPI
import LinuxHost
import OfflineMember
import Rebuild
import Records

/// `quorate recover --lost`: a new cluster from this host's data.
public enum RecoveryCommand {
    public static let command: Command = Command(
        "recover", "",
        [Flag("lost", "NAME,...", "The voters that are lost. They must be off, and stay off.").once] + ClusterRebuild.flags,
        notes: """
            Run it on the surviving member with the newest log. The other members that respond join the new cluster, and old data \
            is kept. Without --lost or --cancel, nothing is changed.
            """, action: run)

    private static func run(_ words: CommandWords, _ layout: HostLayout) throws {
        let lost: [String] = (words.values["lost"] ?? "").split(separator: ",").map(String.init).sorted()
        let rebuild = try ClusterRebuild(.recover(lost: lost), words, layout, arguments: ["--lost", lost.joined(separator: ",")])
        guard try !rebuild.handlesEarlierRun() else { return }
        let (plan, own) = try rebuild.plan()
        guard !lost.isEmpty else { throw CommandFailure("no voter is lost: to start the members again, run this with --cancel") }
        var loss: [String] = [
            plan.revisionBump == 0
                ? "No acknowledged write is lost, and the revision stays."
                : "Writes that only the lost members stored are lost, even if acknowledged. The revision rises by "
                    + "\(plan.revisionBump), so that clients list again."
        ]
        if !plan.overrides.isEmpty {
            loss.append(
                "A lost host had begun a recovery or restore. If its new cluster had started, this undoes that, and its writes.")
        }
        let question: String = "Are \(lost.joined(separator: ", ")) off? If not, there will be two clusters."
        let source: DataDirectory = rebuild.host.directory
        try rebuild.run(plan, own, summary: loss + ["Leases get their full TTL."], question: question, buildsFirst: false) {
            directory, founder, final in
            if plan.revisionBump == 0, final.revisionBump > 0 {
                Progress.warn(
                    "the log ends in a membership change, so acknowledged writes may be lost after all; raising the revision")
            }
            let bump: Int64 = final.revisionBump
            let data: RecoveredData = try DaemonThread.run("recovery", stack: stackForLog) {
                Result { try RecoveredData(from: source, into: directory, on: LinuxDisk(), as: founder, revisionBump: bump) }
            }.get()
            data.warnings.forEach(Progress.warn)
            print("The new cluster starts at revision \(data.revision).")
        }
    }
}
