import Host

extension Disk {
    func replaceContents(of path: String, with bytes: [UInt8]) throws {
        let file = try open(path, .readWriteCreating(permissions: 0o644))
        defer { file.close() }
        try file.setSize(0)
        try bytes.withUnsafeBytes { try file.write($0, at: 0) }
    }
}
