import Bytes
import Host
import MVCC
import Raft
import StateMachine

extension StateMachine {
    /// For the next commit of the page file.
    func storeAppliedEntry() {
        for (key, number) in [(MetaKey.consistentIndex, appliedIndex), (MetaKey.term, appliedTerm)] {
            var value = ByteWriter(capacity: 8)
            value.appendBigEndian(number)
            store.put(.meta, key: key, value: value.array())
        }
    }

    /// Applies an entry whose replies and effects have been produced before.
    func replay(_ entry: Entry, now: Instant) throws(MemberFailure) {
        guard entry.kind != .normal else {
            do throws(ApplyFailure) { _ = try apply(entry, now: now) { _ in false } } catch { throw .apply(error) }
            return
        }
        do {
            // A change that the membership contains already is refused, and has no effect.
            let change = try ConfigurationChange(decoding: entry.kind, entry.data)
            _ = applyMembership(change, index: entry.index, term: entry.term)
        } catch {
            throw .apply(.entry(UnappliableEntry(index: entry.index, reason: "a configuration change: \(error)")))
        }
    }
}
