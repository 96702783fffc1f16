import CommandLine
import EtcdAPI
import EtcdClient
import Glibc
import LinuxHost

/// Stores the changes of one timeline on this host's disk, from one watch over all keys. It never waits for a bucket.
final class BackupRecording {
    enum End: Equatable {
        /// What comes now does not belong behind what is stored.
        case lost(String)
        case otherCluster
        /// Authentication was enabled, and the member canceled the anonymous watch. A new one logs in.
        case loginRequired
    }

    let timeline: Int64
    /// Changes after this revision are recorded.
    let start: Int64
    /// The cluster has answered in the last turn, and was the one of this timeline.
    private(set) var isInTouch = false
    var authHistory: AuthHistory

    private let call: BackupCall
    private let client: ClusterClient
    private let collection: BackupCollection
    private let standing: BackupStanding
    /// nil where only full backups are made.
    private let watch: ResumingWatch?
    private var recorder: ChangeRecorder
    private var progress: RecordingProgress
    private var compactions = CompactionFinder(after: 0)
    /// Tells the history until there are changes that do.
    private var firstMark: HistoryMark?
    /// How often the watch had been created when the history behind it was last known to be ours.
    private var trustedCreations: Int
    /// Received, but not trusted yet or too much for the current file.
    private var held: WatchResponse?
    private var storedHead: BackupTimeline.Head?
    private var databaseSize: Int64 = 0
    private var isAnswering = true
    private var nextLook = ContinuousClock.now
    private var nextStore = ContinuousClock.now
    /// The watch was accepted before it was canceled.
    private var hasWatched = false

    /// Changes are stored sooner when there are so many, and no more are taken while that fails.
    private static let mostBytes = 8 << 20
    /// Stands in for `log-interval` where no changes are stored.
    private static let usualInterval = Duration.seconds(60)
    private static let briefWait: Duration = .milliseconds(200)
    /// For what is on its way when the service is stopped.
    private static let lastPatience = Duration.seconds(2)

    /// - Parameter mark: nil for a timeline that begins now.
    init(
        _ call: BackupCall, _ standing: BackupStanding, cluster: String, timeline: Int64, after head: BackupTimeline.Head,
        mark: HistoryMark?
    ) throws(CommandFailure) {
        self.call = call
        self.standing = standing
        self.timeline = timeline
        client = try call.run.cluster()
        start = head.revision
        let storage = DirectoryStorage(call.settings.changesDirectory, on: LinuxDisk())
        collection = BackupCollection(cluster, in: storage, call.settings.keys)
        recorder = ChangeRecorder(cluster: cluster, timeline: timeline, after: start)
        progress = RecordingProgress(completeAt: head.time)
        authHistory = AuthHistory(continuing: head, keepLog: call.settings.retention.log)
        firstMark = mark
        trustedCreations = mark == nil ? 1 : 0
        let request = WatchCreateRequest(key: [0], rangeEnd: [0], startRevision: start + 1)
        watch =
            call.settings.interval > .zero ? ResumingWatch(client, request, fragmentsAbove: ChangeRecorder.longestResponse) : nil
    }

    deinit { watch?.cancel() }

    var lastRevision: Int64 { recorder.last }

    /// The last revision that was written to a file.
    var writtenRevision: Int64 { storedHead?.revision ?? start }

    private var interval: Duration { watch == nil ? Self.usualInterval : max(call.settings.interval, .milliseconds(10)) }
    private var isTrusted: Bool { watch.map { $0.isEstablished && $0.creations <= trustedCreations } ?? true }
    private func now() -> Int64 { Int64(time(nil)) }

    func made(_ full: BackupManifest) { if full.revision >= recorder.last { firstMark = .backup(full) } }

    /// A short piece of the work. Throws where the watch is refused.
    ///
    /// - Parameter isBrief: the caller expects other news. Otherwise a quiet turn lasts until the next query is due, for up to a second.
    func turn(isBrief: Bool) throws(CommandFailure) -> End? {
        isInTouch = false
        let untilDue: Duration = max(.zero, min(nextLook, nextStore) - .now)
        if let end = try receive(within: isBrief ? Self.briefWait : untilDue) { return end }
        if .now >= nextLook, let end = look() { return end }
        if .now >= nextStore || recorder.bytes >= Self.mostBytes { store() }
        return nil
    }

    /// Stores what the cluster has acknowledged until now, if it is still there.
    /// - Parameter newest: the newest full backup.
    func finish(newest: BackupManifest?) throws(CommandFailure) {
        guard watch != nil, isAnswering, isTrusted, look() == nil else { return }
        // The last poll may be a whole interval old.
        if isAnswering, let auth = try? AuthState(of: client) { authHistory.saw(auth.fingerprint, at: now(), newest: newest) }
        let end = ContinuousClock.now + Self.lastPatience
        while recorder.last < progress.newest, .now < end {
            guard try receive() == nil else { return }
            if recorder.bytes >= Self.mostBytes { store() }
        }
        store()
    }

    /// Stores what has come, and asks nobody.
    func close() {
        let end = ContinuousClock.now + Self.lastPatience
        var before: Int64?
        while isTrusted, before != recorder.last, .now < end {
            before = recorder.last
            if recorder.bytes >= Self.mostBytes { write(asks: false) }
            _ = try? receive()
        }
        write(asks: false)
    }

    // MARK: The cluster

    private func receive(within limit: Duration = briefWait) throws(CommandFailure) -> End? {
        guard let watch, held == nil || watch.creations <= trustedCreations, recorder.bytes < Self.mostBytes else {
            client.sleep(limit)
            return nil
        }
        do throws(ClientFailure) { if held == nil { held = try watch.next(within: min(interval, limit)) } } catch {
            throw CommandFailure(error)
        }
        guard watch.creations <= trustedCreations else {
            nextLook = .now
            return nil
        }
        guard var response = held else { return nil }
        held = nil
        if let id = response.header?.clusterId, id != 0, hexadecimal(id) != collection.cluster { return .otherCluster }
        if response.canceled {
            if response.compactRevision > 0 { return .lost("changes were compacted before they were stored") }
            if hasWatched, "\(response.cancelReason)".hasSuffix(EtcdError.userEmpty.message) { return .loginRequired }
            throw CommandFailure("the watch was canceled: \(response.cancelReason)")
        }
        hasWatched = true
        if response.created { nextLook = .now }
        let time = now()
        let events = Array(response.events.prefix(recorder.count(of: response.events, fitting: Self.mostBytes)))
        response.events.removeFirst(events.count)
        do throws(ChangeRecorder.Problem) {
            try recorder.take(events, at: time, since: progress.uncertainty(at: time))
        } catch {
            return .lost("changes are missing: \(error)")
        }
        if !response.events.isEmpty { held = response }
        progress.received(upTo: recorder.last)
        return nil
    }

    /// A silent watch may mean a quiet cluster, a dead one, or one that was put back: only a question tells which.
    private func look() -> End? {
        let time = now()
        do throws(CommandFailure) {
            let header = try call.run.ask(RangeRequest(key: [0], countOnly: true)).header ?? ResponseHeader()
            guard hexadecimal(header.clusterId) == collection.cluster else { return .otherCluster }
            let known = max(recorder.last, progress.newest)
            guard header.revision >= known else {
                return .lost("the cluster's revision went back from \(known) to \(header.revision)")
            }
            if let watch, watch.creations > trustedCreations {
                switch try (recorder.mark ?? firstMark)?.compare(with: client) {
                case .same: break
                case .unknown, nil:
                    return .lost(
                        "revision \(recorder.last) cannot be compared with the cluster's, which has probably compacted it")
                default: return .lost("the cluster's revision \(recorder.last) no longer matches the backup")
                }
                trustedCreations = watch.creations
                progress.interrupted()
            }
            (isAnswering, isInTouch) = (true, isTrusted)
            if isInTouch {
                progress.saw(header.revision, at: time)
                progress.received(upTo: watch == nil ? header.revision : recorder.last)
            }
            let isStuck = progress.isStuck(at: time)
            standing.report(isStuck ? "changes since \(TimeText.text(progress.completeAt)) are incomplete" : nil, of: .cluster)
        } catch {
            // What has come may be all that is left of the cluster.
            nextStore = .now
            isAnswering = false
            standing.report("the cluster does not respond: \(error)", of: .cluster)
        }
        nextLook = .now + min(interval, .seconds(1))
        return nil
    }

    // MARK: The disk

    /// What cannot be stored stays for the next time.
    private func store() {
        nextStore = .now + interval
        var asks = isAnswering && isTrusted
        if asks, let status = try? call.run.ask(StatusRequest()) { databaseSize = status.dbSize } else { asks = false }
        write(asks: asks)
    }

    /// - Parameter asks: whether the cluster is there, and is the one that the changes came from.
    private func write(asks: Bool) {
        let head = BackupTimeline.Head(revision: recorder.last, time: progress.completeAt, authChanges: authHistory.changes)
        guard watch != nil, head != storedHead else { return }
        do throws(CommandFailure) {
            if !recorder.isEmpty { try writeChanges(asks: asks) }
            try collection.store(head, of: timeline)
            storedHead = head
            standing.change { facts in
                facts.written = head
                if call.settings.bucket == nil { facts.stored = head }
            }
            standing.report(nil, of: .changes)
        } catch { standing.report(error.description, of: .changes) }
    }

    private func writeChanges(asks: Bool) throws(CommandFailure) {
        let settings = call.settings
        try BackupWorkplace.checkRoom(in: settings.spool, for: databaseSize, beside: settings.member)
        if let waiting = try (call.storage as? SpooledStorage)?.waitingBytes(of: collection.cluster),
            waiting > settings.spoolLimit
        {
            throw CommandFailure("pending changes in \(settings.spool) exceed spool-limit")
        }
        var leases: [ChangeSegment.Lease] = []
        for id in asks ? recorder.newLeases : [] {
            guard let seconds = (try? call.run.ask(LeaseTimeToLiveRequest(id: id)))?.grantedTTL else { break }
            leases.append(.init(id: id, seconds: seconds > 0 ? seconds : BackupRestoration.lostLeaseSeconds))
        }
        var emptied = recorder
        let segment = emptied.flush(leases: leases, compactRevision: asks ? compactions.newest(of: client) : 0)
        if !settings.keys.recipients.isEmpty { emptied.mark?.note(of: timeline, in: settings.workplace(of: collection.cluster)) }
        try collection.store(segment)
        recorder = emptied
    }
}
