import Host

extension ReadTransaction {
    /// Throws unless the file is sound, and has the same buckets, keys and values.
    func verifyCopy(at path: String, on disk: any Disk) throws(PageFileError) {
        var options = PageFileOptions()
        options.isReadOnly = true
        let file: PageFile = try PageFile.open(disk: disk, path: path, options: options)
        defer { file.close() }
        let copy: ReadTransaction = try file.beginRead()
        defer { withExtendedLifetime(copy) {} }
        guard try copy.check().isSound, try root.hasSameEntries(as: copy.root) else {
            throw PageFileError(path: path, reason: .copyDiffers)
        }
    }
}

extension Bucket {
    fileprivate func hasSameEntries(as other: Bucket) throws(PageFileError) -> Bool {
        var (left, right): (Cursor, Cursor) = (cursor(), other.cursor())
        _ = try (left.first(), right.first())
        while left.isValid, right.isValid {
            guard left.isBucket == right.isBucket, compareKeys(left.key, right.key) == 0 else { return false }
            if left.isBucket {
                let (own, copied): (Bucket, Bucket) = try (bucket(at: left), other.bucket(at: right))
                guard own.sequence == copied.sequence, try own.hasSameEntries(as: copied) else { return false }
            } else if compareKeys(left.value, right.value) != 0 {
                return false
            }
            _ = try (left.next(), right.next())
        }
        return left.isValid == right.isValid
    }
}
