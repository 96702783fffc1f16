import Glibc

/// How much memory this process may use.
public enum MemoryLimit {
    /// The host's memory, or the lowest limit of the process's cgroup and its ancestors.
    public static func bytes() -> Int {
        let host = sysconf(Int32(_SC_PHYS_PAGES)) * systemPageSize
        return min(host, cgroupLimit(read: SmallFile.text) ?? host)
    }

    /// `read` gives the text of a file. nil without a limit.
    static func cgroupLimit(read: (String) -> String?) -> Int? {
        var files: [String] = []
        for line in (read("/proc/self/cgroup") ?? "").split(separator: "\n") {
            let columns = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard columns.count == 3 else { continue }
            let isVersion1 = columns[1].split(separator: ",").contains("memory")
            guard isVersion1 || columns[1].isEmpty else { continue }
            // Up to the root: a container may have its own cgroup mounted there, and still be shown the host's path.
            let path = columns[2].split(separator: "/")
            for depth in 0...path.count {
                let directory = ([isVersion1 ? "/sys/fs/cgroup/memory" : "/sys/fs/cgroup"] + path[..<depth]).joined(
                    separator: "/")
                files += (isVersion1 ? ["memory.limit_in_bytes"] : ["memory.max", "memory.high"]).map { "\(directory)/\($0)" }
            }
        }
        return files.compactMap { file in read(file).flatMap { Int($0.prefix { $0 != "\n" }) } }.min()
    }
}
