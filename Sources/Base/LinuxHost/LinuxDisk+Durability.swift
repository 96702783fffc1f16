import Host

/// For changes that a command reports: they must outlast a power cut.
extension LinuxDisk {
    public func renameDurably(_ path: String, to target: String) throws(DiskError) {
        try rename(path, to: target)
        for directory in Set([target, path].map(parent)) { try syncDirectory(directory) }
    }

    public func removeDurably(_ path: String) throws(DiskError) {
        try remove(path)
        try syncDirectory(parent(of: path))
    }
}
