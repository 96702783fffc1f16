import Bytes
import Glibc
import LinuxHost

/// Finds a disk that should hold a path, but is not mounted.
enum ConfiguredMounts {
    private static let unitDirectories: [String] = ["/etc/systemd/system", "/run/systemd/system"]

    /// nil if all are there.
    static func problem(with paths: [String]) -> String? {
        let mounted: Set<String> = Set(Mount.all().map(\.point))
        let missing: [String] = points.filter { $0.hasPrefix("/") }.map(resolved).filter { !mounted.contains($0) }
        for path in paths {
            if let link = danglingLink(in: path) { return "\(link) is a link to a directory that does not exist" }
            if let point = missing.first(where: { (resolved(path) + "/").hasPrefix($0 + "/") }) {
                return "\(point) is in /etc/fstab or has a mount unit, but is not mounted"
            }
        }
        return nil
    }

    private static var points: [String] {
        func lines(_ path: String) -> [String] { TextLines.lines(SmallFile.text(path) ?? "").map { TextLines.trimmed($0) } }
        let table: [String] = lines("/etc/fstab").filter { !$0.hasPrefix("#") }.compactMap {
            $0.split(whereSeparator: \.isWhitespace).dropFirst().first.map { String($0).replacing("\\040", with: " ") }
        }
        let units: [String] = unitDirectories.flatMap { directory in
            ((try? LinuxDisk().list(directory)) ?? []).filter { $0.hasSuffix(".mount") }.flatMap { lines(directory + "/" + $0) }
        }
        return table
            + units.map { $0.split(separator: "=", maxSplits: 1).map { TextLines.trimmed($0) } }
            .compactMap { $0.first == "Where" ? $0.last : nil }
    }

    /// Follows the links in the part that exists.
    private static func resolved(_ path: String) -> String {
        path.split(separator: "/").reduce("/") { parent, name in
            let child: String = (parent == "/" ? "" : parent) + "/" + name
            // realpath allocates its result.
            guard let real = realpath(child, nil) else { return child }
            defer { free(real) }
            return String(cString: real)
        }
    }

    private static func danglingLink(in path: String) -> String? {
        var (prefix, status): (String, stat) = ("", stat())
        for name in path.split(separator: "/") {
            prefix += "/" + name
            if lstat(prefix, &status) == 0, stat(prefix, &status) != 0 { return prefix }
        }
        return nil
    }
}
