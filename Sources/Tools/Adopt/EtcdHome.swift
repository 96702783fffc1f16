import Bytes
import CommandLine
import Glibc
import LinuxHost
import LocalHost

/// `/var/lib/etcd`. When Debian's `etcd-server` is purged, it deletes that directory with everything in it, an adopted member's data too.
/// So they get another name, and a link stays for whoever knows the old one. The package makes it again after a purge.
enum EtcdHome {
    private static let path = "/var/lib/etcd"
    private static let keptName = "etcd-adopted"
    private static let installer: String = "/usr/local/share/quorate/install.sh"
    private static let keptPath = "/var/lib/" + keptName

    /// Only a trigger of Quorate's Debian package restores the link and the user, without which the member cannot start.
    static func requireProtectionFromPurge(_ root: String) throws(CommandFailure) {
        let scripts: String = root + "/var/lib/dpkg/info/"
        guard access(scripts + "etcd-server.postrm", F_OK) == 0, access(scripts + "quorate.postinst", F_OK) != 0 else { return }
        let reason: String = "Quorate's Debian package, which restores \(path) and the user etcd after a purge of etcd-server"
        // Scripts may rely on adopt-etcd after `make install`, so only the archive is refused.
        guard access(root + installer, F_OK) == 0 else {
            let warning: String = "do not purge etcd-server, because this host lacks \(reason)"
            CommandReport.addWarning(warning)
            return print("warning: " + warning)
        }
        throw CommandFailure("adopt-etcd needs \(reason). Run \(installer) remove, install the package, and run this again")
    }

    /// Returns what to tell about it, nil where nothing had to be done.
    static func keep(_ root: String) throws(CommandFailure) -> String? {
        var status = stat()
        guard lstat(root + path, &status) == 0, status.st_mode & S_IFMT == S_IFDIR else { return nil }
        if let mount = mountPoint(in: root + path) {
            // apt asks before it changes a package on hold, and refuses where nobody can answer.
            let isHeld = root.isEmpty && (try? ChildProcess.output(["apt-mark", "hold", "etcd-server"]))?.exitCode == 0
            let warning: String =
                "never purge etcd-server\(isHeld ? ", which is now on hold" : ""). A purge deletes everything in \(path), "
                + "and the file system at \(mount) cannot be moved to safety"
            CommandReport.addWarning(warning)
            return "WARNING: " + warning
        }
        // An empty directory is replaced.
        guard rename(root + path, root + keptPath) == 0 else {
            throw CommandFailure("cannot rename \(path) to \(keptPath): \(String(cString: strerror(errno)))")
        }
        guard symlink(keptName, root + path) == 0 else {
            let reason = String(cString: strerror(errno))
            rename(root + keptPath, root + path)
            throw CommandFailure("cannot create the symlink \(path): \(reason)")
        }
        do { try LinuxDisk().syncDirectory(LinuxDisk().parent(of: root + path)) } catch { throw CommandFailure("\(error)") }
        CommandReport.markChanged()
        return "moved \(path) to \(keptPath), where purging etcd-server does not delete it, and left a symlink"
    }

    /// A file system that is mounted there or below, which its place in the host's configuration binds to that path.
    private static func mountPoint(in directory: String) -> String? {
        Mount.all().map(\.point).first { $0 == directory || $0.hasPrefix(directory + "/") }
    }
}
