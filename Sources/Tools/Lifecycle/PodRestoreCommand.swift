import Addresses
import CommandLine
import EtcdClient
import Glibc
import HTTP
import Host
import LinuxHost
import LocalHost
import NIOCore
import Pods
import Polling
import Records
import TLS

/// The Helm chart's restore Job. It runs in a pod of its own, so that members need neither the backups' volume nor their credentials.
public struct PodRestoreCommand {
    public static let command: Command = Command(
        "backup restore-pod COMMAND...", "Run a restore command for a StatefulSet, as the Helm chart does.",
        [
            Flag("data-dir", "DIRECTORY", "Data directory that the command creates."),
            Flag("pod", "URL", "Peer URL of the first pod, which receives the directory if all pods are empty."),
            Flag("request", "ID", "The restore in the pod's --stateful-set-bootstrap-file."),
            Flag("record", "DIRECTORY", "Without --pod: the mounted record. Nothing is restored if it lists --request as used."),
            Flag("tls-dir", "DIRECTORY", "Directory with the peers' ca.crt, tls.crt and tls.key."),
        ],
        notes:
            "COMMAND follows --, and is backup restore or snapshot restore with its arguments. Without --pod, the directory is the pod's own, and a failure leaves a marker that prevents a bootstrap.",
        examples: ["Fill the first pod's volume from a snapshot": "--data-dir /data -- snapshot restore etcd.db"]
    ) { (call) throws(CommandFailure) in
        let words: CommandWords = try call.words()
        guard let path = words.values["data-dir"], !words.others.isEmpty,
            ((words.values["pod"] ?? words.values["record"]) == nil) == (words.values["request"] == nil)
        else { return call.failUsage() }
        ProcessSignals.onTermination { _exit(fail("Error: interrupted\n", 130)) }
        do { try PodRestoreCommand(words: words, directory: DataDirectory(path)).run() } catch {
            throw CommandFailure(reason: error)
        }
        return 0
    }

    private typealias Send = (_ target: String, _ body: [UInt8]?) throws -> [UInt8]

    /// A transfer starts again if a pod restarts meanwhile.
    private static let mostTransfers: Int = 5

    let words: CommandWords
    let directory: DataDirectory

    private func run() throws {
        guard let url = words.values["pod"], let request = words.values["request"] else {
            guard try !isRequestUsed() else { return print("restore.from has been used before, so nothing was restored.") }
            try RestoreStaging(LinuxDisk(), directory).mark()
            return try restore()
        }
        let send: Send = try sender(to: url)
        var transfers: Int = 0
        while awaitPod(url, request, send) {
            if transfers == 0 { try restore() }
            transfers += 1
            do { try transfer(request, send) } catch {
                guard transfers < Self.mostTransfers else { throw CommandFailure("cannot send the data to \(url): \(error)") }
                Progress.warn("cannot send the data to \(url): \(error)")
                Progress.pause()
            }
        }
        print(transfers == 0 ? "The pods have data, so nothing was restored." : "The first pod has started its member.")
    }

    private func isRequestUsed() throws -> Bool {
        guard let record = words.values["record"], let request = words.values["request"],
            let file = try SmallFile.contentsIfPresent(record + "/requests")
        else { return false }
        return InstallationRecord(["requests": String(decoding: file, as: UTF8.self)]).requests.contains(request)
    }

    private func restore() throws {
        let command: [String] = ["/proc/self/exe"] + words.others + ["--data-dir=" + directory.path]
        let code: Int32 = try ChildProcess.run(command, environment: [])
        guard code == 0 else { throw CommandFailure.alreadyTold(code) }
    }

    private func sender(to url: String) throws -> Send {
        let address: EndpointAddress
        do { address = try EndpointAddress(parsing: url) } catch { throw CommandFailure.usage("--pod \(url): \(error.reason)") }
        var settings: TLSClientSettings = TLSClientSettings()
        if let files = words.values["tls-dir"] {
            settings.trustedAuthorityFile = files + "/ca.crt"
            (settings.certificateFile, settings.keyFile) = (files + "/tls.crt", files + "/tls.key")
        }
        let (transport, group): (MemberTransport, PollingEventLoopGroup) = (MemberTransport(settings), PollingEventLoopGroup())
        if address.isSecure { try transport.prepare() }
        return { target, body in
            let timeout: Duration = .seconds(body == nil ? 5 : 60)
            return try address.get(target, on: group.next(), security: transport, timeout: timeout, posting: body).wait().body
        }
    }

    /// Returns true when the pod awaits this restore, and false when it has a member.
    private func awaitPod(_ url: String, _ request: String, _ send: Send) -> Bool {
        var printed: String = ""
        while true {
            var reason: String = "another server responds"
            do {
                if let report = PodReport(decodingJSON: try send(PodReport.peerPath, nil)), report.peerURLs.contains(url) {
                    if report.cluster != nil { return false }
                    if report.awaitedRestore == request { return true }
                    reason = report.reason ?? "it is starting"
                }
            } catch { reason = "\(error)" }
            if exchange(&printed, with: reason) != reason { Progress.note("waiting for \(url): \(reason)") }
            Progress.pause()
        }
    }

    private func transfer(_ request: String, _ send: Send) throws {
        try RestoreChunk.split(directory, on: LinuxDisk(), request: request, transfer: SystemRandom.number()) { chunk in
            let response: String = String(
                decoding: try send(RestoreChunk.peerPath + "?" + chunk.query, chunk.bytes), as: UTF8.self)
            guard response == RestoreChunk.accepted else { throw CommandFailure(response) }
        }
    }
}
