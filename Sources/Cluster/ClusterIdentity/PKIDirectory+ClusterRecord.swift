import Bytes
import Enrolment
import LinuxHost
import TLS

extension PKIDirectory {
    public var recordFile: String { path + "/cluster.json" }
    /// Empty. It was last modified when the member last had contact with a leader.
    public var contactFile: String { path + "/last-contact" }

    /// As it was last written; nil if the file is missing.
    public func storedRecord() throws -> ClusterRecord? {
        guard let bytes = try SmallFile.contentsIfPresent(recordFile) else { return nil }
        guard let record = (try? JSON(parsing: TextLines.utf8(bytes))).flatMap(ClusterRecord.init) else {
            throw EnrolmentError("\(recordFile) is corrupt, or from a later release: copy it from another member, or delete it")
        }
        return record
    }

    /// With the latest revocations and rotation, whose own files earlier releases read and write.
    public func record() throws -> ClusterRecord {
        var record: ClusterRecord = try storedRecord() ?? ClusterRecord()
        record.revoked.formUnion(try revocations().names)
        record.authority = issuesCertificates ? Rotation.fingerprint(try KeyPair(file: keyFile(.client)).publicKeyHash()) : ""
        if let rotation = try rotation(), rotation.id == record.authority {
            record.retiredAuthorities.formUnion(rotation.retired)
        }
        return record
    }

    public func store(_ record: ClusterRecord) throws {
        try revoke(record.revoked)
        try PrivateFile.write(record.json.text() + "\n", to: recordFile)
    }

    /// The member enforces the names, and the other members fetch them, within seconds.
    public func revoke(_ names: Set<String>) throws {
        var revocations: Revocations = try revocations()
        guard !revocations.names.isSuperset(of: names) else { return }
        try revocations.add(names)
        try store(revocations)
    }

    /// The contents of those of the ``sharedNames`` that exist, including the CA keys.
    public func sharedFiles() throws -> [String: String] {
        try Self.sharedNames.filter { PrivateFile.exists(path + "/" + $0) }.reduce(into: [:]) {
            $0[$1] = try PrivateFile.read(path + "/" + $1)
        }
    }
}
