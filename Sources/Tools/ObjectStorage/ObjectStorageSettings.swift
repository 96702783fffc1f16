import Host
import LinuxHost

/// Which bucket, where it is, and who asks.
public struct ObjectStorageSettings: Sendable {
    public let bucket: String
    /// What all names begin with: empty, or with a slash at its end.
    public let prefix: String
    let profile: StorageProfile
    let route: ServiceRoute
    let credentialSource: CredentialSource
    let readFile: StorageProfile.FileReader
    /// nil leaves it to the bucket's own setting.
    public var encryption: ServerSideEncryption?
    /// PEM: authorities of the server's certificate; empty for the system's.
    public var trustedAuthorityFile: String
    /// Hears of every attempt that failed and will be repeated. Called on any thread.
    public var stillTrying: @Sendable (ObjectStorageProblem) -> Void = { _ in }
    var waits = RetryWaits()

    /// - Parameters:
    ///   - url: `s3://BUCKET[/PREFIX]`
    ///   - environment: what AWS's tools read: keys, region, endpoint, proxies, and where the profile files are.
    public init(url: String, environment: [String: String]) throws(ObjectStorageProblem) {
        try self.init(url: url, environment: environment) { (path) throws(ObjectStorageProblem) in
            do throws(DiskError) { return try SmallFile.contentsIfPresent(path, waits: false) } catch {
                throw ObjectStorageProblem(.settings, path, error.reason)
            }
        }
    }

    init(url: String, environment: [String: String], read: @escaping StorageProfile.FileReader) throws(ObjectStorageProblem) {
        guard url.hasPrefix("s3://") else {
            throw ObjectStorageProblem(.settings, url, "expected s3://BUCKET/PREFIX")
        }
        let parts = url.dropFirst(5).split(separator: "/", omittingEmptySubsequences: false)
        let bucket = parts.first.map(String.init) ?? ""
        guard (3...255).contains(bucket.utf8.count), bucket != "...", bucket.utf8.allSatisfy(Self.isInBucketNames) else {
            throw ObjectStorageProblem(
                .settings, url, "invalid bucket name \"\(bucket)\": expected 3 to 63 letters, digits, dots and hyphens")
        }
        var folders = parts.dropFirst()
        if folders.last?.isEmpty ?? false { folders.removeLast() }
        let prefix = folders.map { "\($0)/" }.joined()
        guard prefix.isEmpty || ObjectName.isUsable(prefix.dropLast()) else {
            throw ObjectStorageProblem(.settings, url, "the path has an empty, \".\" or \"..\" component, or is too long")
        }
        profile = try StorageProfile(environment, read)
        route = try profile.route(toBucket: bucket, in: profile.region)
        credentialSource = try CredentialChain(profile, for: url).source()
        trustedAuthorityFile = profile.trustedAuthorityFile ?? ""
        (self.bucket, self.prefix, readFile) = (bucket, prefix, read)
    }

    /// Reads the profile files again; nil while they are unusable.
    func currentCredentialSource() -> CredentialSource? {
        try? CredentialChain(StorageProfile(profile.environment, readFile), for: place()).source()
    }

    var service: ServiceSettings {
        ServiceSettings(
            route: route, signingName: "s3", place: { place($0) },
            routeInRegion: { try? profile.route(toBucket: bucket, in: $0) },
            trustedAuthorityFile: trustedAuthorityFile, waits: waits, stillTrying: stillTrying)
    }

    /// Older buckets and other servers allow more than AWS does today.
    private static func isInBucketNames(_ byte: UInt8) -> Bool {
        let character = Character(Unicode.Scalar(byte))
        return character.isASCII && (character.isLetter || character.isNumber) || "-._".contains(character)
    }

    /// An object as people write it.
    func place(_ key: String = "") -> String { "s3://\(bucket)" + (key.isEmpty ? "" : "/\(key)") }
}
