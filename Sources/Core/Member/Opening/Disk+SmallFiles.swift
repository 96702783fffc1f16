import Host

/// Quorate's own records in a data directory.
extension Disk {
    /// At most `limit` bytes; nil if there is no such file. One with a bad block reads as empty, and so as corrupt.
    public func contents(of path: String, limit: Int) throws(DiskError) -> [UInt8]? {
        guard try exists(path) else { return nil }
        let file: any DiskFile = try open(path, .readOnly)
        defer { file.close() }
        do { return try file.bytes(0..<min(try file.size(), limit)) } catch {
            guard confirmsDamage(error) else { throw error }
            return []
        }
    }

    func removeIfPresent(_ path: String, in directory: String) throws(DiskError) {
        guard try exists(path) else { return }
        try remove(path)
        try syncDirectory(directory)
    }
}
