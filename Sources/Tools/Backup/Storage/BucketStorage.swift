import CommandLine
import Glibc
import LinuxHost
import ObjectStorage

/// A bucket, with a prefix for each cluster.
final class BucketStorage: BackupStorage {
    private let bucket: ObjectBucket
    let place: String
    /// One listing tells the names of all clusters; each is used once.
    private var listed: [String: [String]] = [:]
    /// Announced reads, in order: those under way, then those not yet started.
    private var prefetched: [(path: String, object: PrefetchedObject)] = []
    private var announced: ArraySlice<String> = []

    /// Each holds at most 8 MiB.
    private static let concurrentReads = 32

    /// - Parameters:
    ///   - serviceCredentials: the file that is used if the environment leads to no credentials.
    ///   - onRetry: called with the cause of each failed attempt that is retried.
    init(
        _ url: String, encryption: ServerSideEncryption?, serviceCredentials: String,
        onRetry: @escaping @Sendable (String) -> Void
    ) throws(CommandFailure) {
        place = url
        var environment: [String: String] = [:]
        var entry = environ
        while let text = entry.pointee {
            let parts = String(cString: text).split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            if parts.count == 2 { environment[String(parts[0])] = String(parts[1]) }
            entry += 1
        }
        do throws(ObjectStorageProblem) {
            var settings = try Self.settings(url, environment, fallback: serviceCredentials)
            settings.encryption = encryption
            settings.stillTrying = { problem in onRetry(problem.description) }
            bucket = try ObjectBucket(settings)
        } catch {
            throw CommandFailure(storage: error)
        }
    }

    private static func settings(_ url: String, _ environment: [String: String], fallback: String) throws(ObjectStorageProblem)
        -> ObjectStorageSettings
    {
        do { return try ObjectStorageSettings(url: url, environment: environment) } catch {
            let variable: String = "AWS_SHARED_CREDENTIALS_FILE"
            guard error.lacksCredentials, environment[variable, default: ""].isEmpty, access(fallback, F_OK) == 0 else {
                throw error
            }
            guard access(fallback, R_OK) == 0 else {
                let remedy: String = "Run a command as root, and give the unit LoadCredential=aws-credentials:\(fallback)"
                throw ObjectStorageProblem(.settings, url, "no access key: this user cannot read \(fallback). \(remedy)")
            }
            var completed: [String: String] = environment
            completed[variable] = fallback
            return try ObjectStorageSettings(url: url, environment: completed)
        }
    }

    deinit { bucket.close() }

    func clusters() throws(CommandFailure) -> [String] {
        listed = [:]
        do throws(ObjectStorageProblem) {
            for object in try bucket.list("") {
                guard let slash = object.name.firstIndex(of: "/") else { continue }
                listed[String(object.name[..<slash]), default: []].append(String(object.name[object.name.index(after: slash)...]))
            }
        } catch { throw CommandFailure(storage: error) }
        return listed.keys.sorted()
    }

    func names(of cluster: String) throws(CommandFailure) -> [String] {
        if let names = listed.removeValue(forKey: cluster) { return names }
        do throws(ObjectStorageProblem) {
            return try bucket.list(cluster + "/").map { String($0.name.dropFirst(cluster.count + 1)) }
        } catch { throw CommandFailure(storage: error) }
    }

    func contains(_ name: String, of cluster: String) throws(CommandFailure) -> Bool { try size(of: name, of: cluster) != nil }

    func size(of name: String, of cluster: String) throws(CommandFailure) -> Int? {
        let path = "\(cluster)/\(name)"
        do throws(ObjectStorageProblem) {
            return try bucket.list(path).first { $0.name == path }.map { Int(clamping: $0.size) }
        } catch {
            throw CommandFailure(storage: error)
        }
    }

    func prefetch(_ names: [String], of cluster: String) {
        for read in prefetched { read.object.cancel() }
        prefetched = []
        announced = names.map { "\(cluster)/\($0)" }[...]
        startAnnouncedReads()
    }

    private func startAnnouncedReads() {
        while prefetched.count < Self.concurrentReads, let path = announced.popFirst() {
            // The read itself reports an invalid name.
            if let object = try? bucket.prefetch(path) { prefetched.append((path, object)) }
        }
    }

    /// Cancels the earlier reads, which the caller has skipped.
    private func takePrefetched(_ path: String) -> PrefetchedObject? {
        while !prefetched.contains(where: { $0.path == path }), announced.contains(path) {
            prefetched.first?.object.cancel()
            prefetched = Array(prefetched.dropFirst())
            startAnnouncedReads()
        }
        guard let index = prefetched.firstIndex(where: { $0.path == path }) else { return nil }
        let object = prefetched[index].object
        for skipped in prefetched[..<index] { skipped.object.cancel() }
        prefetched.removeFirst(index + 1)
        startAnnouncedReads()
        return object
    }

    func read(
        _ name: String, of cluster: String, _ take: (UnsafeRawBufferPointer) throws(CommandFailure) -> Void
    ) throws(CommandFailure) {
        // What the taker refuses is no fault of the bucket's.
        var refusal: CommandFailure?
        do throws(ObjectStorageProblem) {
            let path = "\(cluster)/\(name)"
            try bucket.read(path, prefetched: takePrefetched(path)) { (piece) throws(ObjectStorageProblem) in
                do throws(CommandFailure) { try take(piece) } catch {
                    refusal = error
                    throw ObjectStorageProblem(.file, name, error.description)
                }
            }
        } catch { throw refusal ?? CommandFailure(storage: error) }
    }

    /// A name determines the content, so a file that an earlier attempt or another host has stored is as good.
    func write(_ bytes: [UInt8], as name: String, of cluster: String) throws(CommandFailure) {
        _ = try replace(bytes, as: name, of: cluster)
    }

    func replace(_ bytes: [UInt8], as name: String, of cluster: String) throws(CommandFailure) -> Bool {
        try upload(name, of: cluster) { (key) throws(ObjectStorageProblem) in try bucket.write(key, bytes) }
    }

    func take(_ path: String, as name: String, of cluster: String) throws(CommandFailure) {
        _ = try upload(name, of: cluster) { (key) throws(ObjectStorageProblem) in try bucket.write(key, fileAt: path) }
        try? LinuxDisk().remove(path)
    }

    /// False if it is refused and the object exists. Providers have no common error for an object that may not be overwritten.
    private func upload(_ name: String, of cluster: String, _ send: (String) throws(ObjectStorageProblem) -> Void)
        throws(CommandFailure) -> Bool
    {
        do throws(ObjectStorageProblem) { try send("\(cluster)/\(name)") } catch {
            guard error.isForbidden, (try? contains(name, of: cluster)) == true else { throw CommandFailure(storage: error) }
            return false
        }
        return true
    }

    func remove(_ names: [String], of cluster: String) throws(CommandFailure) {
        do throws(ObjectStorageProblem) { for name in names { try bucket.remove("\(cluster)/\(name)") } } catch {
            throw CommandFailure(storage: error)
        }
    }
}

extension CommandFailure {
    fileprivate init(storage problem: ObjectStorageProblem) {
        self.init(problem.description, exitCode: problem.kind == .settings ? 128 : 6)
    }
}
