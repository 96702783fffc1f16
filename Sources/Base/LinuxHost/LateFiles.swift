import Glibc
import Host

/// Distinguishes a mistyped path from a file that may yet become available, so that a unit retries only the latter.
public enum LateFiles {
    /// - Parameter managed: a directory whose files Quorate has written, so that their paths are not mistyped.
    public static func mayAppear(after error: DiskError, managed: String = "") -> Bool {
        guard error.code == ENOENT else { return error.mayPass && ![EACCES, EPERM, EFBIG, ENXIO].contains(error.code) }
        if !managed.isEmpty, error.path.hasPrefix(managed) { return true }
        let disk = LinuxDisk()
        var path: String = error.path
        while (try? disk.exists(path)) == false, disk.parent(of: path) != path { path = disk.parent(of: path) }
        // An empty directory may be a mount point.
        return path == error.path || (try? disk.list(path))?.isEmpty == true
    }

    /// For log files, of which one could not be opened.
    public static func mayAppear(outputs: [String]) -> Bool {
        let disk = LinuxDisk()
        return outputs.contains { path in
            do throws(DiskError) {
                _ = try disk.exists(path)
                _ = try disk.list(disk.parent(of: path))
                return false
            } catch { return mayAppear(after: error) }
        }
    }
}
