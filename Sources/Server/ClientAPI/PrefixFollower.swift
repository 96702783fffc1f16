import Bytes
import EtcdAPI
import MVCC
import Member
import NIOCore
import Watch

/// Follows the keys of one prefix, for all calls of an event loop that wait for one of them to be the first.
///
/// The keys are charged to the connection of the call that came first.
final class PrefixFollower: WatchOutput {
    enum Outcome: Equatable {
        case isFirst, isGone
        /// The keys of the prefix take too much memory; with the message for the client.
        case isOverLimit(String)
    }

    private struct Observer {
        let changed: (KeyValue?) -> Void
        let overLimit: (String) -> Void
    }

    private struct Waiter {
        let place: CreationQueue.Place
        let done: (Outcome) -> Void
    }

    let prefix: [UInt8]
    private let member: LoopMember
    private let watches: WatchService
    private var queue = CreationQueue()
    /// Of the store, as far as `queue` has followed it.
    private var revision: Int64 = 0
    private var waiters: [ByteText: [Int: Waiter]] = [:]
    private var observers: [Int: Observer] = [:]
    /// The leader that all observers were last offered, without its value.
    private var announced: KeyValue?
    private var isFetchingLeader: Bool = false
    /// Only while it is announced, because its page may be evicted again at any time.
    private var fetchedLeader: (change: Revision, value: KeyValue)?
    private var quota: WatchQuota?
    private var charged = 0
    private var nextNumber = 0
    private var stream: WatchStream?
    /// Told by the watch, and looked at once its slice is over.
    private var news: [WatchResponse] = []

    init(_ prefix: [UInt8], _ member: LoopMember, _ watches: WatchService) {
        self.prefix = prefix
        self.member = member
        self.watches = watches
    }

    var isIdle: Bool { waiters.isEmpty && observers.isEmpty }

    /// Reads which keys there are, and watches from there on.
    func begin() throws {
        let (places, revision): ([CreationQueue.Place], Int64) = try member.candidates(under: prefix)
        queue = CreationQueue(places)
        self.revision = revision
        announced = nil
        let stream = watches.open(self)
        self.stream = stream
        let watch = WatchCreateRequest(key: prefix, rangeEnd: LoopMember.end(ofPrefix: prefix), startRevision: revision + 1)
        watches.handle(WatchRequest(requestUnion: .createRequest(watch)), on: stream, refusal: nil)
        // What has happened since the keys were read is announced by nobody.
        watches.eventLoop.assumeIsolated().execute { [watches] in watches.advance() }
    }

    /// Charges the keys, from now on. Returns the message for the client if they do not fit.
    func charge(to quota: WatchQuota) -> String? {
        if let refusal = quota.reserve(queue.byteCount, for: Self.cause) { return refusal }
        (self.quota, charged) = (quota, queue.byteCount)
        return nil
    }

    private static let cause = "keys under a lock or election name"

    private func updateCharge() {
        let growth = queue.byteCount - charged
        charged = queue.byteCount
        guard let message = quota?.grow(by: growth, for: Self.cause) else { return }
        for key in waiters.keys.sorted() { tell(key, .isOverLimit(message)) { _ in true } }
        for (_, observer) in observers.sorted(by: { $0.key < $1.key }) { observer.overLimit(message) }
    }

    func end() {
        closeWatch()
        quota?.add(-charged)
        quota = nil
    }

    private func closeWatch() {
        if let stream { watches.close(stream) }
        stream = nil
    }

    // MARK: Waiting

    /// Calls `done` when no older key of the prefix is left, or this one is gone. Returns a number for ``forget(_:_:)``; nil when `done` has
    /// been called.
    func wait(for place: CreationQueue.Place, _ done: @escaping (Outcome) -> Void) throws -> Int? {
        if queue.first == place {
            done(.isFirst)
            return nil
        }
        // Its creation may not have been told yet.
        if !queue.contains(place), try member.lastChange(of: place) == nil {
            done(.isGone)
            return nil
        }
        nextNumber += 1
        waiters[place.key, default: [:]][nextNumber] = Waiter(place: place, done: done)
        return nextNumber
    }

    func forget(_ key: ByteText, _ number: Int) {
        waiters[key]?[number] = nil
        if waiters[key]?.isEmpty ?? false { waiters[key] = nil }
        waiters.shrinkIfSparse()
    }

    /// The oldest key with its value; nil if there is none. Also nil if a newer state has another, or if the value must be read from
    /// the disk: observers are then notified later.
    func leader() throws -> KeyValue? {
        guard let first = queue.first, let change = try member.lastChange(of: first), change.main <= revision else { return nil }
        if let fetchedLeader, fetchedLeader.change == change { return fetchedLeader.value }
        let cached: KeyValue? = try member.cachedKeyValue(at: change)
        if cached == nil { fetchLeader(at: change) }
        return cached
    }

    private func fetchLeader(at change: Revision) {
        guard !exchange(&isFetchingLeader, with: true) else { return }
        member.port.read(.watchers, on: member.eventLoop, member.diskRead(ofKeyValueAt: change)).assumeIsolated()
            .whenComplete { [self] result in
                (isFetchingLeader, announced) = (false, nil)
                member.leaveOldState()
                do {
                    fetchedLeader = (change, try result.get())
                    try announceLeader()
                } catch {
                    member.port.fail("\(error)")
                }
                fetchedLeader = nil
                member.endBurst()
            }
    }

    /// Calls `changed` with each value that the oldest key is given, and without one when the leader may have changed. Returns a number for ``endObserving(_:)``.
    func observe(_ changed: @escaping (KeyValue?) -> Void, overLimit: @escaping (String) -> Void) -> Int {
        nextNumber += 1
        observers[nextNumber] = Observer(changed: changed, overLimit: overLimit)
        return nextNumber
    }

    func endObserving(_ number: Int) { observers[number] = nil }

    // MARK: News

    var isWritable: Bool { true }

    func send(_ encoded: UnsafeRawBufferPointer) {
        guard let response = try? WatchResponse(decoding: encoded) else { return }
        news.append(response)
        // Not here: whoever is told may end this very watch.
        if news.count == 1 { watches.whenSliceIsOver { [weak self] in self?.takeNews() } }
    }

    private func takeNews() {
        guard stream != nil else { return }
        member.leaveOldState()
        let responses = news
        news = []
        var gone: [ByteText] = []
        for event in responses.flatMap(\.events) {
            guard let value = event.kv else { continue }
            let key = ByteText(value.key)
            revision = value.modRevision
            if event.type == .delete {
                queue.delete(key)
                gone.append(key)
            } else {
                queue.put(CreationQueue.Place(key: key, created: value.createRevision))
                if queue.first?.key == key { tellObservers(value) }
            }
        }
        // What it was behind has been compacted: it starts anew, and whoever waits may have lost its key meanwhile.
        if stream != nil, responses.contains(where: { $0.canceled }) {
            closeWatch()
            do { try begin() } catch { return member.port.fail("\(error)") }
            for key in waiters.keys.sorted() { tell(key, .isGone) { [queue] in !queue.contains($0) } }
        }
        // The deletion may be that of an earlier key of the same name.
        for key in gone { tell(key, .isGone) { [queue, revision] in $0.created <= revision && !queue.contains($0) } }
        if let first = queue.first { tell(first.key, .isFirst) { $0 == first } }
        do { try announceLeader() } catch { return member.port.fail("\(error)") }
        updateCharge()
        member.endBurst()
    }

    /// Most changes are candidates that come and go, which must not cost a visit to every observer.
    private func announceLeader() throws {
        guard !observers.isEmpty, var leader = try leader() else { return }
        leader.value = []
        guard leader != announced else { return }
        announced = leader
        tellObservers(nil)
    }

    private func tellObservers(_ proclaimed: KeyValue?) {
        for (_, observer) in observers.sorted(by: { $0.key < $1.key }) { observer.changed(proclaimed) }
    }

    private func tell(_ key: ByteText, _ outcome: Outcome, _ concerns: (CreationQueue.Place) -> Bool) {
        for (number, waiter) in (waiters[key] ?? [:]).sorted(by: { $0.key < $1.key }) where concerns(waiter.place) {
            forget(key, number)
            waiter.done(outcome)
        }
    }
}
