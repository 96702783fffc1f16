/// The credentials in use, and when they are renewed. Times are in seconds of the Unix epoch.
struct CredentialCache: Sendable {
    typealias Fetch = @Sendable (CredentialSource) throws(ObjectStorageProblem) -> IssuedCredentials

    private var source: CredentialSource
    /// Reads the profile files again; nil while they are unusable.
    private let currentSource: @Sendable () -> CredentialSource?
    private let fetch: Fetch
    /// Receives a failed renewal of credentials that are still valid.
    private let report: @Sendable (ObjectStorageProblem) -> Void

    private var issued: IssuedCredentials?
    private var failure: ObjectStorageProblem?
    private var lastAttempt = Int64.min / 2
    private var nextAttempt = Int64.min

    /// Longer than all attempts at one request take.
    private static let renewalMargin: Int64 = 900
    private static let pauseAfterFailure: Int64 = 5
    private static let longestPauseAfterFailure: Int64 = 60
    /// A key without some permission is refused all day, and that should not load its source.
    private static let pauseAfterDenial: Int64 = 300

    init(
        _ source: CredentialSource, currentSource: @escaping @Sendable () -> CredentialSource?,
        report: @escaping @Sendable (ObjectStorageProblem) -> Void, fetch: @escaping Fetch
    ) {
        (self.source, self.currentSource, self.report, self.fetch) = (source, currentSource, report, fetch)
    }

    mutating func credentials(now: () -> Int64) throws(ObjectStorageProblem) -> StorageCredentials {
        if now() >= nextAttempt { renew(from: currentSource() ?? source, now) }
        // Whether fresh credentials have expired is for the server to decide: this host's clock may be wrong.
        if let issued, failure == nil || now() < issued.expiration ?? .max { return issued.credentials }
        throw failure ?? ObjectStorageProblem(.denied, "object storage", "there are no credentials")
    }

    /// Other credentials than those that the server refused, if there are any.
    mutating func replacement(for refused: StorageCredentials, after refusal: ServerRefusal, now: () -> Int64)
        -> StorageCredentials?
    {
        // An expired token gets status 400 from AWS, and 401 or 403 from other servers.
        guard [400, 401, 403].contains(refusal.status) else { return nil }
        if issued?.credentials == refused {
            let current = currentSource() ?? source
            if current != source || now() - lastAttempt >= (refusal.isOfCredentials ? 1 : Self.pauseAfterDenial) {
                renew(from: current, now)
            }
        }
        return issued.flatMap { $0.credentials == refused ? nil : $0.credentials }
    }

    private mutating func renew(from current: CredentialSource, _ now: () -> Int64) {
        source = current
        do throws(ObjectStorageProblem) {
            let fresh = try fetch(current)
            (issued, failure, lastAttempt) = (fresh, nil, now())
            // A source may return the same credentials until shortly before they expire.
            let left = fresh.expiration.map { $0 - lastAttempt }
            nextAttempt = left.map { lastAttempt + max($0 - Self.renewalMargin, $0 / 2, 1) } ?? .max
        } catch {
            (failure, lastAttempt) = (error, now())
            let left = issued.map { ($0.expiration ?? .max) - lastAttempt } ?? 0
            nextAttempt = lastAttempt + min(max(left / 4, Self.pauseAfterFailure), Self.longestPauseAfterFailure)
            if left > 0 { report(error) }
        }
    }
}
