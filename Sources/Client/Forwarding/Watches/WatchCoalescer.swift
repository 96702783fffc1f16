import Balancing
import EtcdAPI
import Host

/// Serves the equal watchers of one event loop from one watch at a member.
///
/// A ``SharedWatch`` is only an optimization. A watcher joins it when it has received all that the shared watch has passed, and gets a watch
/// of its own again when its client is slow or the shared watch ends for any reason.
final class WatchCoalescer {
    /// Further groups, and watchers of longer keys, are not coalesced.
    private static let maximumSharedWatches = 1_024
    private static let maximumKeyBytes = 4 << 10
    /// Between shared watches of a group that keep ending.
    private static let backoff = Backoff(first: .seconds(1), longest: longestRest)
    private static let longestRest = Instant.Span.seconds(60)

    /// Unowned: it owns the coalescer.
    unowned let loop: WatchLoop
    private let bug: BugSwitch?
    private var groups: [WatchGroup.Key: WatchGroup] = [:]
    /// Oldest first.
    private(set) var sharedWatches: [SharedWatch] = []
    /// Only in front of Quorate. etcd takes up to 100 ms to serve a watcher that comes back, in which a compaction would cancel it, and
    /// does not end a watch when authentication is enabled, after which it could not be created again.
    private(set) var isEnabled = false

    init(_ loop: WatchLoop, bug: BugSwitch?) {
        self.loop = loop
        self.bug = bug
    }

    func update(_ view: BalancingView) {
        let serving = view.endpoints.filter { $0.standing == .serving }
        if !serving.isEmpty { isEnabled = serving.allSatisfy(\.isQuorate) }
    }

    // MARK: Watchers

    func add(
        _ stream: WatchStream, _ id: Int64, _ request: WatchCreateRequest, _ credentials: WatchCredentials, cluster: UInt64
    ) -> GroupedWatcher? {
        guard request.key.count + request.rangeEnd.count + request.filters.count <= Self.maximumKeyBytes else { return nil }
        let key = WatchGroup.Key(request, bug == .proxySharesAcrossUsers ? WatchCredentials() : credentials, cluster: cluster)
        let group = groups[key] ?? WatchGroup(key)
        groups[key] = group
        let watcher = GroupedWatcher(stream, id, group, index: group.watchers.count)
        group.watchers.append(watcher)
        return watcher
    }

    func remove(_ watcher: GroupedWatcher) {
        detach(watcher, isFallback: false)
        let group = watcher.group
        group.watchers.swapAt(watcher.index, group.watchers.count - 1)
        group.watchers[watcher.index].index = watcher.index
        group.watchers.removeLast()
        watcher.isRemoved = true
        if group.watchers.isEmpty { groups[group.key] = nil }
        closeUnused(in: group)
    }

    /// Joins the watcher to its group's newest shared watch if it can, and starts one if that is worthwhile.
    /// - Parameter next: the first revision that the watcher has not received.
    func place(_ watcher: GroupedWatcher, next: Int64) {
        let group = watcher.group
        guard let watch = group.watches.last else {
            guard group.watchers.count > 1, loop.balancer.now >= group.restsUntil else { return }
            return loop.balancer.pick(.read, affinity: nil, excluding: []).map { start(in: group, at: $0) } ?? ()
        }
        guard watcher.source !== watch, let floor = watch.floor else { return }
        guard next >= floor || bug == .proxySharesTooEarly else {
            return watcher.source == nil ? watcher.stream.needsProgress() : ()
        }
        guard let former = watcher.source else { return watcher.stream.join(watcher.id) { attach(watcher, to: watch) } }
        detach(watcher, isFallback: false)
        attach(watcher, to: watch)
        closeUnused(in: former.group)
    }

    private func attach(_ watcher: GroupedWatcher, to watch: SharedWatch) {
        watcher.source = watch
        watch.memberCount += 1
        loop.host.count(sharedWatches: 0, coalescedWatchers: 1, fallbacks: 0)
    }

    func detach(_ watcher: GroupedWatcher, isFallback: Bool) {
        guard let watch = watcher.source.take() else { return }
        watch.memberCount -= 1
        loop.host.count(sharedWatches: 0, coalescedWatchers: -1, fallbacks: isFallback ? 1 : 0)
        if isFallback { closeUnused(in: watcher.group) }
    }

    // MARK: Shared watches

    /// If the group has a shared watch, the new one is its successor. Watchers move there one by one, and the old one ends after the last.
    func start(in group: WatchGroup, at id: EndpointID) {
        guard sharedWatches.count < Self.maximumSharedWatches else { return }
        let watch = SharedWatch(self, group, at: id)
        guard let stream = loop.host.openStream(for: watch, at: id) else { return rest(group) }
        loop.balancer.began(id)
        group.watches.append(watch)
        sharedWatches.append(watch)
        loop.host.count(sharedWatches: 1, coalescedWatchers: 0, fallbacks: 0)
        watch.begin(on: stream)
    }

    /// The member has created the watch.
    func began(_ watch: SharedWatch) {
        for watcher in watch.group.watchers where !watcher.isRemoved {
            if let next = watcher.stream.next(of: watcher.id) { place(watcher, next: next) }
        }
        closeUnused(in: watch.group)
        for former in watch.group.watches where former !== watch { former.askProgress() }
    }

    /// Its watchers get watches of their own, where they learn from a member whatever concerns them.
    func ended(_ watch: SharedWatch, resumingAt revision: Int64) {
        guard close(watch) else { return }
        if loop.balancer.now - watch.beganAt > Self.longestRest { watch.group.failures = 0 }
        rest(watch.group)
        for watcher in watch.group.watchers where watcher.source === watch { watcher.stream.fallBack(watcher.id, from: revision) }
    }

    /// The first failure is usually a failover, after which the watchers should be coalesced again at once.
    private func rest(_ group: WatchGroup) {
        if group.failures > 0 { group.restsUntil = loop.balancer.now + Self.backoff.delay(group.failures - 1) }
        group.failures += 1
    }

    private func closeUnused(in group: WatchGroup) {
        for watch in group.watches where watch.memberCount == 0 {
            // One that waits for its watchers is kept.
            if group.watchers.count < 2 && group.watches.count == 1 || group.watchers.isEmpty || watch !== group.watches.last {
                _ = close(watch)
            }
        }
    }

    private func close(_ watch: SharedWatch) -> Bool {
        guard let stream = watch.stream.take() else { return false }
        watch.group.watches.removeAll { $0 === watch }
        sharedWatches.removeAll { $0 === watch }
        loop.host.count(sharedWatches: -1, coalescedWatchers: 0, fallbacks: 0)
        stream.close()
        // Failures are not counted against the endpoint: the clients' own streams report them.
        loop.balancer.finished(watch.id, .abandoned, latency: nil)
        return true
    }
}

/// Watchers that would receive the same responses.
final class WatchGroup {
    struct Key: Hashable {
        let cluster: UInt64
        let credentials: WatchCredentials
        let key: [UInt8]
        let rangeEnd: [UInt8]
        let filters: Set<WatchCreateRequest.FilterType>
        let prevKv: Bool
        let progressNotify: Bool
        let fragment: Bool

        init(_ request: WatchCreateRequest, _ credentials: WatchCredentials, cluster: UInt64) {
            self.cluster = cluster
            self.credentials = credentials
            (key, rangeEnd, filters) = (request.key, request.rangeEnd, Set(request.filters))
            (prevKv, progressNotify, fragment) = (request.prevKv, request.progressNotify, request.fragment)
        }

        /// From the member's current revision on: such a watch reads no history and cannot be compacted.
        var request: WatchCreateRequest {
            WatchCreateRequest(
                key: key, rangeEnd: rangeEnd, progressNotify: progressNotify,
                filters: filters.sorted { $0.rawValue < $1.rawValue },
                prevKv: prevKv, fragment: fragment)
        }
    }

    let key: Key
    var watchers: [GroupedWatcher] = []
    /// Two while the second replaces the first.
    var watches: [SharedWatch] = []
    var failures = 0
    var restsUntil = Instant(nanoseconds: 0)

    init(_ key: Key) { self.key = key }
}

/// A client's watcher in its group.
final class GroupedWatcher {
    let stream: WatchStream
    let id: Int64
    let group: WatchGroup
    /// In the group's list.
    var index: Int
    var isRemoved = false
    /// nil while it has a watch of its own.
    var source: SharedWatch?

    init(_ stream: WatchStream, _ id: Int64, _ group: WatchGroup, index: Int) {
        self.stream = stream
        self.id = id
        self.group = group
        self.index = index
    }
}
