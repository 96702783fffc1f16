extension Disk {
    /// Atomic and durable: a new file is synced and renamed over the old one.
    /// - Parameters:
    ///   - temporarySuffix: names the new file. It must not change, so that what a crash left behind is removed after an upgrade.
    ///   - prepare: receives the new file's path before the sync.
    public func replace(
        _ path: String, with bytes: [UInt8], in directory: String, permissions: UInt32 = 0o600, temporarySuffix: String = ".tmp",
        prepare: (String) throws(DiskError) -> Void = { _ in }
    ) throws(DiskError) {
        let temporary: String = path + temporarySuffix
        // A leftover would keep its permissions.
        if try exists(temporary) { try remove(temporary) }
        let file: any DiskFile = try open(temporary, .createNew(permissions: permissions))
        defer { file.close() }
        // The buffer is only lent for the duration of the write.
        try bytes.withUnsafeBufferPointer { (buffer) throws(DiskError) in try file.write(UnsafeRawBufferPointer(buffer), at: 0) }
        try prepare(temporary)
        try file.sync()
        try rename(temporary, to: path)
        try syncDirectory(directory)
    }
}
