import Host
import MVCC

/// Lets the members that ask for the digest of one state share one pass over the data. `Computation` is its handle, such as a future.
public struct SharedHashes<Computation> {
    /// What the hashes depend on. Each starting member has a checkpoint of its own, but without writes these have one revision.
    public struct State: Hashable, Sendable {
        private let generation: UInt64
        private let revision: Int64
        private let compactRevision: Int64

        public init(_ view: ReadView, at revision: Int64) {
            (generation, self.revision, compactRevision) = (view.generation, revision, view.compactRevision)
        }
    }

    private struct Entry {
        let computation: Computation
        let began: Instant
        var expiry: Instant?
    }

    /// Members that start together are ready a few reads of the file apart. A result that stayed for longer would hide new damage.
    private static var lifetimeInPasses: Int64 { 10 }

    private var entries: [State: Entry] = [:]

    public init() {}

    /// nil if a new one has to begin.
    ///
    /// - Parameter isSuspect: a CORRUPT alarm is raised, so earlier results may be outdated.
    public mutating func computation(of state: State, isSuspect: Bool, now: Instant) -> Computation? {
        entries = entries.filter { $0.value.expiry.map { $0 > now && !isSuspect } ?? true }
        return entries[state]?.computation
    }

    public mutating func began(_ computation: Computation, of state: State, now: Instant) {
        entries[state] = Entry(computation: computation, began: now)
    }

    public mutating func ended(_ state: State, now: Instant) {
        guard let began = entries[state]?.began else { return }
        entries[state]?.expiry = now + Instant.Span(nanoseconds: (now - began).nanoseconds * Self.lifetimeInPasses)
    }
}
