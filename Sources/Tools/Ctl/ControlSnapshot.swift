import Addresses
import ClusterAccess
import CommandLine
import Daemon
import EtcdAPI
import EtcdClient
import Glibc
import LinuxHost
import LocalHost

extension ControlCommand {
    static let snapshotCommand: Command = command(
        "snapshot save FILE", "Save a snapshot of the database to a file; - is standard output.",
        [Flag("give-way", "Throttle writes to limit the impact on a member that shares the disk.")],
        notes: "With several endpoints, a healthy, up-to-date follower is chosen.", handlesSignals: true, keepsExitCode: true,
        run: saveSnapshot)

    /// A snapshot of the first endpoint, or of the best of several: a healthy member that has caught up and does not lead, since a
    /// snapshot is work.
    private static func saveSnapshot(_ run: Invocation) throws(CommandFailure) {
        let path = try run.operands(1...1, "snapshot save expects one argument <filename>")[0]
        if run.isOn("give-way") {
            run.givesWay = true
            SnapshotDownload.giveWay()
        }
        let client = try run.cluster()
        let endpoint = client.endpoints.count == 1 ? client.endpoints[0] : try SnapshotDownload.bestSource(run, client.endpoints)
        if path != "-" { try checkSpace(for: path, client, endpoint) }
        var file: SnapshotFile
        do throws(CommandFailure) {
            file = try SnapshotFile(path, on: LinuxDisk(), run.givesWay ? .givingWay(while: { true }) : .fast, isReadAgain: false)
        } catch {
            throw CommandFailure(error.description, exitCode: 5)
        }
        // Half a file is of no use to anybody.
        let unfinished = file.temporaryPath
        ProcessSignals.onTermination {
            if let unfinished { unlink(unfinished) }
            _ = fail("Error: interrupted: nothing was saved\n", 5)
            exit(5)
        }
        do throws(CommandFailure) {
            // Without the flag a snapshot may take as long as it takes.
            let limit = run.words.values["command-timeout"] == nil ? nil : client.settings.timeout
            let version = try SnapshotDownload.receiveSnapshot(
                client, endpoint, &file, within: limit, retryingFor: client.settings.timeout, showsProgress: !run.isEtcdctl)
            try file.finish()
            guard path != "-" else { return }
            run.output.line("Snapshot saved at \(path)")
            if !version.isEmpty { run.output.line("Server version \(version)") }
        } catch {
            if let unfinished { unlink(unfinished) }
            throw CommandFailure(error.description, exitCode: 5)
        }
    }

    /// Snapshots that a timer saves beside this host's member must not fill its disk.
    private static func checkSpace(for path: String, _ client: ClusterClient, _ endpoint: EndpointAddress) throws(CommandFailure)
    {
        let directory: String = LinuxDisk().parent(of: path)
        let reserve: DiskReserve = DiskReserve(HostMember.configuration(from: "/etc/default/quorate-member"))
        guard reserve.volume(of: directory) != nil, let size = (try? client.ask(StatusRequest(), at: endpoint))?.dbSize,
            let obstacle = reserve.obstacle(at: directory, temporary: size)
        else { return }
        throw CommandFailure("\(directory): \(obstacle): use another disk, or - for standard output", exitCode: 5)
    }
}
