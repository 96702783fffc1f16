import Glibc
import Synchronization

/// The context made from the newest files that can be used. From any thread.
///
/// Whether the files changed is looked at for each new connection, as etcd reads them for each: a few `stat` calls against the cost of
/// a handshake. Unlike etcd's, the bundle of authorities and the revocation list are files like the others.
final class ReloadingContext: Sendable {
    private struct State {
        var current: LibraryContext
        /// Of the files when they were read last, whether they could be used or not.
        var seen: [FileFingerprint]
        /// They had been left alone for a while by then, so that every change since shows.
        var hadSettled: Bool
        /// Files that have not settled are not read again before this.
        var restsUntil = ContinuousClock.now
        var lastFailure: TLSError?
    }

    private let sources: @Sendable () -> LibraryContext.Sources
    private let log: @Sendable (TLSLogRecord) -> Void
    private let state: Mutex<State>

    init(
        _ sources: @escaping @Sendable () -> LibraryContext.Sources, log: @escaping @Sendable (TLSLogRecord) -> Void
    ) throws(TLSError) {
        self.sources = sources
        self.log = log
        let first = sources()
        let seen = FileFingerprint.all(first.files)
        state = Mutex(State(current: try LibraryContext(first), seen: seen, hadSettled: FileFingerprint.haveSettled(seen)))
    }

    /// The newest usable context.
    func current() -> LibraryContext { look(always: false) }

    /// The same, but nil while the files are so new that they may be half written.
    func settled() -> LibraryContext? {
        _ = current()
        return state.withLock { $0.hadSettled && $0.lastFailure == nil ? $0.current : nil }
    }

    /// Reads the files again, changed or not. Returns why they cannot be used.
    func reload() -> TLSError? {
        _ = look(always: true)
        return state.withLock { $0.lastFailure }
    }

    private func look(always: Bool) -> LibraryContext {
        let sources = sources()
        var record: TLSLogRecord?
        let context = state.withLock { state in
            let found = FileFingerprint.all(sources.files)
            let isNews = always || found != state.seen
            // A file that changed the moment it was read may have changed again without looking different.
            if !isNews, state.hadSettled || ContinuousClock.now < state.restsUntil { return state.current }
            state.seen = found
            state.hadSettled = FileFingerprint.haveSettled(found)
            let began = ContinuousClock.now
            defer { state.restsUntil = Self.rest(after: began.duration(to: .now)) }
            do throws(TLSError) {
                state.current = try LibraryContext(sources)
                if isNews || state.lastFailure != nil { record = .reloaded(files: sources.files) }
                state.lastFailure = nil
            } catch {
                if always || state.lastFailure != error { record = .reloadFailed(reason: error.description) }
                state.lastFailure = error
            }
            return state.current
        }
        if let record { log(record) }
        return context
    }

    /// Every connection waits for the files to be read: where that takes long, it is done seldom.
    private static func rest(after took: Duration) -> ContinuousClock.Instant {
        took > .milliseconds(20) ? .now + took * 20 : .now
    }
}
