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
    /// - Parameter damaged: is called for each file that cannot be read. Unless it throws, the record has what the other files know.
    public func record(damaged: (any Error) throws -> Void) rethrows -> ClusterRecord {
        var record: ClusterRecord = ClusterRecord()
        do { record = try storedRecord() ?? record } catch { try damaged(error) }
        do { record.revoked.formUnion(try revocations().names) } catch { try damaged(error) }
        do { try readAuthorities(into: &record) } catch { try damaged(error) }
        return record
    }

    public func readAuthorities(into record: inout ClusterRecord) throws {
        record.authority = issuesCertificates ? Rotation.fingerprint(try KeyPair(file: keyFile(.client)).publicKeyHash()) : ""
        if let rotation = try rotation(), rotation.id == record.authority {
            record.retiredAuthorities.formUnion(rotation.retired)
        }
    }

    /// A later release's record is not corrupt, and must not be overwritten.
    public var hasCorruptRecord: Bool {
        guard let bytes = try? SmallFile.contentsIfPresent(recordFile) else { return false }
        guard let json = try? JSON(parsing: TextLines.utf8(bytes)) else { return true }
        return ClusterRecord(json) == nil && json["format"]?.uint64 ?? 0 <= ClusterRecord.format
    }

    public func store(_ record: ClusterRecord) throws {
        try revoke(record.revoked)
        try PrivateFile.write(record.json.text() + "\n", to: recordFile)
    }

    /// Only while no member runs with this directory, or for that member itself.
    public func revoke(_ names: Set<String>) throws {
        var revocations: Revocations = try revocations()
        guard !revocations.names.isSuperset(of: names) else { return }
        try revocations.merge(names)
        try store(revocations)
    }

    /// Adds the revoked names and disabled secrets of `known`, and rewrites a corrupt file from it. With a corrupt `revoked.json` the member could not start.
    public func repair(from known: ClusterRecord) throws {
        do { _ = try revocations() } catch is EnrolmentError {
            var revocations: Revocations = Revocations()
            try revocations.merge(known.revoked)
            try store(revocations)
        }
        try hasCorruptRecord ? store(known) : revoke(known.revoked)
        guard let stored = try? storedRecord() else { return }
        var record: ClusterRecord = stored
        record.policy?.disableKeys(as: known.policy)
        record.hostKeys.merge(known.hostKeys)
        if record != stored { try store(record) }
    }

    /// The ``sharedFiles()`` of CAs that are intact, without the revoked names, which are in the record.
    public func authorityFiles() throws -> [String: String] {
        for kind in Authority.allCases { _ = try authority(kind) }
        if try rotation() == nil, let retired = try? storedRecord()?.retiredAuthorities,
            try CertificateDetails.all(inFile: bundleFile(.client)).contains(where: {
                retired.contains(Rotation.fingerprint($0.publicKeyHash))
            })
        {
            throw EnrolmentError("\(rotationFile) is missing, although a rotation of the CAs is unfinished")
        }
        return try sharedFiles().filter { $0.key != Self.revocationsName }
    }

    /// The contents of those of the ``sharedNames`` that exist, including the CA keys.
    public func sharedFiles() throws -> [String: String] {
        try Self.sharedNames.filter { PrivateFile.exists(path + "/" + $0) }.reduce(into: [:]) {
            $0[$1] = try PrivateFile.read(path + "/" + $1)
        }
    }
}
