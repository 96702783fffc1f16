import Host
import PageStore

extension PageFile {
    public static func openReadOnly(_ path: String, on disk: any Disk) throws(PageFileError) -> PageFile {
        var options = PageFileOptions()
        options.isReadOnly = true
        return try open(disk: disk, path: path, options: options)
    }
}

extension PageStore.Bucket {
    /// Visits the entries in key order. The buffers point into the file's mapping and must not outlive the transaction.
    public func forEachEntry(_ body: (_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) throws -> Void) throws {
        var cursor = self.cursor()
        var isValid = try cursor.first()
        while isValid {
            try body(cursor.key, cursor.value)
            isValid = try cursor.next()
        }
    }

    public func entryCount() throws -> Int {
        var count = 0
        try forEachEntry { _, _ in count += 1 }
        return count
    }
}
