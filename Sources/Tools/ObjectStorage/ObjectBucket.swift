import Glibc
import HTTP
import Synchronization

/// Files in a bucket, for programs that wait for each of them. Its calls block and may come from any thread.
public final class ObjectBucket: Sendable {
    public let settings: ObjectStorageSettings
    private let client: ServiceClient
    private let credentials: Mutex<CredentialCache>
    /// The bucket's policy has turned out to accept only uploads that cannot overwrite.
    private let requiresCondition = Atomic(false)

    /// A listing ends here: more names are no set of backups.
    private static let mostObjects = 1_000_000

    /// Connects to nothing yet.
    public init(_ settings: ObjectStorageSettings) throws(ObjectStorageProblem) {
        self.settings = settings
        client = try ServiceClient(settings.service)
        credentials = Mutex(
            CredentialCache(
                settings.credentialSource, currentSource: { settings.currentCredentialSource() }, report: settings.stillTrying
            ) {
                (source) throws(ObjectStorageProblem) in try CredentialFetcher(settings: settings).fetch(source)
            })
    }

    /// Ends what is under way, too.
    public func close() { client.close() }

    // MARK: Files

    /// All files whose names begin with `prefix`, in the order of their names' bytes.
    public func list(_ prefix: String = "") throws(ObjectStorageProblem) -> [StoredObject] {
        var objects: [StoredObject] = []
        var query = ["list-type": "2", "encoding-type": "url", "prefix": settings.prefix + prefix]
        while true {
            var request = StorageRequest("GET", query: query)
            request.longestAnswer = 16 << 20
            guard let page = ListingPage(try answer(to: request).body) else {
                throw ObjectStorageProblem(.malformed, settings.place(), "the response is not an object listing")
            }
            for object in page.objects where object.name.hasPrefix(settings.prefix) {
                let name = String(object.name.dropFirst(settings.prefix.count))
                // Consoles make objects that stand for folders.
                if ObjectName.isUsable(name) { objects.append(StoredObject(name: name, size: object.size)) }
            }
            guard !page.continuation.isEmpty else { return objects }
            guard page.continuation != query["continuation-token"], objects.count < Self.mostObjects else {
                throw ObjectStorageProblem(.malformed, settings.place(), "the object listing does not end")
            }
            query["continuation-token"] = page.continuation
        }
    }

    public func write(_ name: String, _ bytes: [UInt8]) throws(ObjectStorageProblem) {
        _ = try create(StorageRequest("PUT", try key(name), fields: settings.encryption?.fields ?? [], body: bytes))
    }

    /// What is not there is removed, too.
    public func remove(_ name: String) throws(ObjectStorageProblem) {
        do throws(ObjectStorageProblem) { _ = try answer(to: StorageRequest("DELETE", try key(name))) } catch {
            // Unlike AWS, Google Cloud Storage reports that.
            guard error.refusal?.code == "NoSuchKey" else { throw error }
        }
    }

    // MARK: Requests

    func key(_ name: String) throws(ObjectStorageProblem) -> String {
        let key = settings.prefix + name
        guard ObjectName.isUsable(key) else {
            throw ObjectStorageProblem(
                .settings, settings.place(key), "the name has an empty, \".\" or \"..\" component, or exceeds 1024 bytes")
        }
        return key
    }

    func answer(to request: StorageRequest) throws(ObjectStorageProblem) -> HTTPResponse { try begin(request).wait() }

    /// Sends the request that makes an object appear. A policy may refuse it without `If-None-Match`, and does not say so.
    func create(_ request: StorageRequest) throws(ObjectStorageProblem) -> HTTPResponse {
        var conditional = request
        conditional.fields.append(HTTPField("if-none-match", "*"))
        if requiresCondition.load(ordering: .relaxed) { return try answer(to: conditional) }
        do throws(ObjectStorageProblem) { return try answer(to: request) } catch {
            guard error.refusal?.code == "AccessDenied", let response = try? answer(to: conditional) else { throw error }
            requiresCondition.store(true, ordering: .relaxed)
            return response
        }
    }

    /// Blocks while credentials are being obtained.
    func begin(_ request: StorageRequest) throws(ObjectStorageProblem) -> PendingAnswer {
        let used = try credentials.withLock { (cache) throws(ObjectStorageProblem) in try cache.credentials(now: Self.now) }
        var pending = client.begin(request, as: used)
        pending.resend = { [self] refusal in
            credentials.withLock { $0.replacement(for: used, after: refusal, now: Self.now) }.map {
                client.begin(request, as: $0)
            }
        }
        return pending
    }

    private static func now() -> Int64 { Int64(time(nil)) }
}
