import Addresses
import ClusterAccess
import CommandLine
import DataFiles
import EtcdAPI
import EtcdClient
import Glibc
import Host
import LinuxHost
import LocalHost
import Records
import WAL

/// Copies the data directory of a running member, Quorate or etcd. Its page file changes while it is read, so the copy is made from a snapshot.
public struct RunningMemberCopy {
    private let run: Invocation
    private let source: DataDirectory
    private let target: DataDirectory
    private let disk = LinuxDisk()

    /// nil unless a member has locked `--data-dir`.
    public init?(_ run: Invocation) {
        let values: [String: String] = run.words.values.filter { !$0.value.isEmpty }
        guard let from = values["data-dir"], let to = values["backup-dir"] else { return nil }
        self.run = run
        source = DataDirectory(from, walPath: values["wal-dir"])
        target = DataDirectory(to, walPath: values["backup-wal-dir"])
        guard let file = try? disk.open(source.pageFilePath, .readOnly) else { return nil }
        defer { file.close() }
        guard (try? file.tryLock(.flockShared)) == false else { return nil }
    }

    /// Returns why there is no copy, in which case nothing is written. Throws if the copy cannot be written.
    public func write() throws(CommandFailure) -> String? {
        for path in [target.memberPath, target.walPath] where (try? disk.list(path))?.isEmpty == false {
            throw CommandFailure("\(path) is not empty")
        }
        guard !hasV2Keys else { return "a snapshot would lack the running member's v2 keys: stop it to copy both kinds" }
        do { try disk.createDirectory(target.path, permissions: 0o700) } catch { throw CommandFailure(storage: error) }
        let scratch = try ScratchDirectory(in: target.path)
        defer { scratch.remove() }
        var file = try SnapshotFile(scratch.database, on: disk)
        do { try download(to: &file) } catch {
            guard file.size == 0 else { throw error }
            return "the running member gave no snapshot (\(error)): pass --endpoints and credentials, or stop it"
        }
        try file.finish()
        let member = try RestoredMember([:])
        // The destination may hold other files, and a restore needs a new directory.
        let hasOwnWAL: Bool = target.walPath != DataDirectory(target.path).walPath
        if hasOwnWAL { rmdir(target.walPath) }
        let staged = DataDirectory(scratch.path + "/data", walPath: hasOwnWAL ? target.walPath : nil)
        try SnapshotRestoration(
            disk: disk, source: scratch.database, directory: staged, founders: member.founders, name: member.name,
            derivesClusterID: true
        ).run()
        do { try disk.renameDurably(staged.memberPath, to: target.memberPath) } catch { throw CommandFailure(reason: error) }
        return nil
    }

    /// Only etcd stores them. Its own entries are below `/0`.
    private var hasV2Keys: Bool {
        if (try? V2StoreCheck(source, on: disk))?.findsKeysOfUsers == true { return true }
        return (try? SavedLog(source, on: RehearsalDisk(on: disk)))?.replay.entries.contains {
            $0.kind == .normal && (try? InternalRaftRequest(outline: $0.data)) == nil
                && (try? V2Request(decoding: $0.data)).map { $0.path.hasPrefix("/1/") && $0.method != "QGET" } == true
        } == true
    }

    private func download(to file: inout SnapshotFile) throws(CommandFailure) {
        let client = ClusterClient(try settings())
        defer { client.close() }
        let endpoint: EndpointAddress = client.endpoints[0]
        let status: StatusResponse
        do throws(ClientFailure) { status = try client.ask(StatusRequest(), at: endpoint) } catch { throw CommandFailure(error) }
        guard status.header?.clusterId == WriteAheadLog.salvageMetadata(disk, source.walPath)?.cluster else {
            throw CommandFailure("\(endpoint) does not serve the cluster of \(source.walPath)")
        }
        _ = try SnapshotDownload.receiveSnapshot(client, endpoint, &file, within: nil, showsProgress: false)
    }

    /// Scripts pass only the directory, so by default the address and certificates are those that its process was started with.
    private func settings() throws(CommandFailure) -> ClientSettings {
        guard run.words.values["endpoints"] == nil, case .member(let member)? = lockHolder.flatMap(DaemonProcess.find),
            let address = HostMember.clientAddress(member)
        else { return try run.options.settings() }
        var settings: ClientSettings = try run.options.settings(endpoints: "\(address)")
        if address.isSecure { settings.security = HostMember.complete(settings.security, for: [address], from: member) }
        return settings
    }

    /// From a line such as `7: FLOCK  ADVISORY  WRITE 4711 08:01:131090 0 EOF`.
    private var lockHolder: Int32? {
        var status = stat()
        guard stat(source.pageFilePath, &status) == 0, let locks = SmallFile.text("/proc/locks") else { return nil }
        for line in locks.split(separator: "\n") {
            let words: [Substring] = line.split(separator: " ")
            if words.count > 5, words[1] == "FLOCK", words[5].hasSuffix(":\(status.st_ino)") { return Int32(words[4]) }
        }
        return nil
    }
}
