import Bytes
import Host

/// Quorate's own records in a data directory.
extension Disk {
    /// At most `limit` bytes; nil if there is no such file.
    public func contents(of path: String, limit: Int) throws(DiskError) -> [UInt8]? {
        guard try exists(path) else { return nil }
        let file: any DiskFile = try open(path, .readOnly)
        defer { file.close() }
        var bytes: [UInt8] = Array(repeating: 0, count: min(try file.size(), limit))
        // The buffer is only lent for the duration of the read.
        let count: Int = try bytes.withUnsafeMutableBufferPointer { (buffer) throws(DiskError) in
            try file.read(at: 0, into: UnsafeMutableRawBufferPointer(buffer))
        }
        return Array(bytes[..<count])
    }

    /// Atomic and durable.
    public func replace(_ path: String, with bytes: [UInt8], in directory: String) throws(DiskError) {
        let temporary: String = path + ".tmp"
        let file: any DiskFile = try open(temporary, .readWriteCreating(permissions: 0o600))
        defer { file.close() }
        try file.setSize(0)
        try bytes.withBytes { (bytes) throws(DiskError) in try file.write(bytes, at: 0) }
        try file.sync()
        try rename(temporary, to: path)
        try syncDirectory(directory)
    }
}
