import MVCC
import PageStore
import Records

extension SimulatedMember {
    /// Changes stored key-values of a member that is down, with valid checksums, as a flipped bit in memory would. Returns their number.
    /// - Parameter change: gets the number and the bytes of each.
    @discardableResult
    public func falsifyValues(_ change: (Int, inout [UInt8]) -> Void) throws -> Int {
        var options = PageFileOptions()
        options.growthStep = 0
        let file = try PageFile.open(disk: disk, path: DataDirectory("/data").pageFilePath, options: options)
        defer { file.close() }
        let transaction = try file.beginWrite()
        let bucket = try transaction.createBucketIfMissing(BucketName.key.name)
        var cursor = bucket.cursor()
        var changes: [(key: [UInt8], value: [UInt8])] = []
        var number = 0
        _ = try cursor.first()
        while cursor.isValid {
            var value = Array(cursor.value)
            change(number, &value)
            if !value.elementsEqual(cursor.value) { changes.append((Array(cursor.key), value)) }
            number += 1
            _ = try cursor.next()
        }
        for (key, value) in changes { try bucket.put(key, value) }
        try transaction.commit()
        return changes.count
    }

    /// Makes "wrong value" of "right value".
    public func falsifyRightValue() throws -> Int {
        try falsifyValues { _, value in value.replace("right value".utf8, with: "wrong value".utf8) }
    }
}
