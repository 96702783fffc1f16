import Bytes
import CommandLine
import Configuration
import Enrolment
import Glibc
import Host
import LinuxHost
import LocalHost
import Member
import MemberAccess
import Records

/// What `quorate leave` does to its own host. Data is renamed, and never deleted.
struct HostCleanup {
    private let layout: HostLayout
    private let hasUnits: Bool
    private let disk: LinuxDisk = LinuxDisk()

    init(_ layout: HostLayout, hasUnits: Bool? = nil) throws {
        self.layout = layout
        self.hasUnits = hasUnits ?? layout.usesUnits
        if self.hasUnits || !layout.usesUnits { try layout.lock() }
    }

    /// Whether an interrupted cleanup has deleted the keys already, without which no other member can be queried.
    static func hasBegun(_ configuration: MemberConfiguration) -> Bool {
        !configuration.pkiDirectory.isEmpty && !PrivateFile.exists(configuration.pkiDirectory)
            && PrivateFile.exists(retiredKeys(configuration))
    }

    private static func retiredKeys(_ configuration: MemberConfiguration) -> String { configuration.pkiDirectory + ".left" }

    /// Whether a member at one of these client URLs accepts enrolment with this host's CA, and so has its keys.
    private static func sharesAuthorities(_ configuration: MemberConfiguration, with urls: [String]) -> Bool {
        let own: [String] = configuration.advertiseClientURLs.map(\.description)
        return urls.contains { !own.contains($0) && MemberClient().acceptsEnrolment(at: $0, HostMember.security(configuration)) }
    }

    /// This member may have revoked a name while the others were down. They fetch nothing from a member that has been removed.
    private static func warnOfUnsharedRevocations(_ configuration: MemberConfiguration, remaining: [String]) {
        let pki: PKIDirectory = PKIDirectory(configuration.pkiDirectory)
        guard let own = try? pki.revocations().names, !own.isEmpty else { return }
        do throws(EnrolmentError) {
            for name in own.subtracting(try MemberClient().holders(at: remaining, pki, timeout: .seconds(2)).revoked).sorted() {
                Progress.warn(
                    "the cluster has missed a revocation: run quorate cert revoke \(name.shellQuoted) on a member's host")
            }
        } catch {
            guard error.isRevokedKey else { return }
            Progress.warn(
                "this host can no longer check that the cluster has its revocations: on a member's host, quorate cert list must show "
                    + own.sorted().map(GoText.quoted).joined(separator: ", "))
        }
    }

    /// - Parameter remaining: the client URLs of the cluster that this member has left; empty if they are unknown.
    func removeMember(_ configuration: MemberConfiguration, remaining: [String], waitSeconds: Int64) throws {
        if hasUnits {
            try HostUnits.disable([HostUnits.member, HostUnits.backup])
            Progress.done("disabled \(HostUnits.member) and \(HostUnits.backup)")
        }
        try awaitExit(configuration, seconds: waitSeconds)
        let isManaged = !configuration.pkiDirectory.isEmpty
        let keys = Self.retiredKeys(configuration)
        if isManaged {
            // The emptied directory stays until the end, as the mark of an unfinished cleanup.
            if PrivateFile.exists(configuration.pkiDirectory) {
                let pki = PKIDirectory(configuration.pkiDirectory)
                if pki.issuesCertificates, !Self.sharesAuthorities(configuration, with: remaining) {
                    try KeptAuthorities(of: pki).keep(pki)
                }
                Self.warnOfUnsharedRevocations(configuration, remaining: remaining)
                try disk.removeIfPresent(keys)
                try disk.renameDurably(configuration.pkiDirectory, to: keys)
            } else if !PrivateFile.exists(keys) {
                try MemberSetup.restoreFilesBeforeInterruption(layout)
            }
            for name in (try? disk.list(keys)) ?? [] { try disk.removeIfPresent(keys + "/" + name) }
            try removeUnfinishedSetup()
            Progress.done("deleted the keys in \(configuration.pkiDirectory)")
        }
        let left: OldData = .left(CalendarTime(seconds: SystemClock.wallSeconds()).formatted("%Y%m%dT%H%M%SZ"))
        let (data, wal) = (configuration.dataDirectory, configuration.walDirectory)
        if !wal.isEmpty, !wal.hasPrefix(data + "/"), PrivateFile.exists(wal) { try rename(wal, left) }
        if HostLayout.hasData(data) { try rename(data, left) }
        guard isManaged else { return }
        // Without its configuration, the unit cannot be started by mistake.
        if !configuration.configurationFile.isEmpty { try GeneratedFile(configuration.configurationFile).retire() }
        try disk.removeIfPresent(keys)
    }

    /// Deletes the keys that an interrupted `init` or `join` has left.
    func removeUnfinishedSetup() throws {
        try KeptAuthorities(of: layout.pki).keep(PKIDirectory(layout.pki.path + ".old"))
        for suffix in [".init", ".join", ".old"] { try disk.discard(layout.pki.path + suffix) }
        guard PrivateFile.exists(layout.promiseFile) else { return }
        try disk.removeIfPresent(layout.promiseFile)
        Progress.done("deleted \(layout.promiseFile)")
    }

    func removeUnusedKeys() throws {
        try removeUnfinishedSetup()
        try KeptAuthorities(of: layout.pki).keep(layout.pki)
        try disk.discard(layout.pki.path)
        Progress.done("deleted the keys in \(layout.pki.path)")
    }

    func removeProxy() throws {
        if hasUnits {
            let isChange: Bool = !HostUnits.proxy.allSatisfy(HostUnits.isDisabled)
            try HostUnits.disable(HostUnits.proxy)
            Progress.done("disabled \(HostUnits.proxy.joined(separator: " and "))", isChange: isChange)
        }
        let file = GeneratedFile(layout.configurationFile(.proxy))
        if file.isGenerated { try file.retire() }
        try disk.removeIfPresent(layout.data(.proxy) + "/members.json")
        try disk.removeIfPresent(layout.proxyPKI)
        print("deleted the proxy's key" + (hasUnits ? "" : "; stop the proxy if it is still running"))
    }

    /// A running member holds a lock on its page file.
    private func awaitExit(_ configuration: MemberConfiguration, seconds: Int64) throws {
        let descriptor = open(DataDirectory(configuration.dataDirectory).snapshotPath + "/db", O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return }
        defer { close(descriptor) }
        try Progress.retry(seconds: seconds) {
            guard flock(descriptor, LOCK_SH | LOCK_NB) == 0 else {
                throw EnrolmentError("the member's process must exit, or be stopped", .busy)
            }
        }
    }

    /// A mount point cannot be renamed, so its contents move into a directory inside it.
    private func rename(_ directory: String, _ left: OldData) throws {
        let path = try HostLayout.absolute(directory)
        var target = left.path(beside: path)
        do throws(DiskError) {
            target = try SetAside.move(path, to: target, .numbers { "\(left.path(beside: path))-\($0)" }, on: disk).last ?? target
        } catch {
            guard error.code == EBUSY else { throw error }
            target = left.path(inside: path)
            let names = try disk.list(path).filter { $0 != "lost+found" && OldData(name: $0) == nil }
            try disk.createDirectory(target, permissions: 0o700)
            for name in names {
                try SetAside.move(path + "/" + name, to: target + "/" + name, .numbers { "\(target)/\(name)-\($0)" }, on: disk)
            }
        }
        Progress.done("moved the data to \(target)")
    }
}
