/// Lets the waits of one user and event loop share a lookup that is under way. A past revision is the same for all of them.
final class V2SharedLookups {
    private struct Key: Hashable {
        let credentials: V2Credentials
        let path: V2Path
        let revision: Int64
    }

    private var waiting: [Key: [(failure: V2Session.Failure, body: (V2Lookup) -> Void)]] = [:]

    func lookUp(
        _ path: V2Path, at revision: Int64, _ session: V2Session, else failure: @escaping V2Session.Failure,
        _ body: @escaping (V2Lookup) -> Void
    ) {
        let key: Key = Key(credentials: session.credentials, path: path, revision: revision)
        guard waiting[key]?.append((failure, body)) == nil else { return }
        waiting[key] = [(failure, body)]
        session.lookUp(path, at: revision) { [self] error in
            for wait in waiting.removeValue(forKey: key) ?? [] { wait.failure(error) }
        } _: { [self] lookup in
            for wait in waiting.removeValue(forKey: key) ?? [] { wait.body(lookup) }
        }
    }
}
