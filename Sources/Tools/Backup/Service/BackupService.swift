import Bytes
import CommandLine
import Configuration
import Daemon
import DataFiles
import EtcdAPI
import Glibc
import Host
import LinuxHost
import Telemetry

/// `quorate backup run`: records changes, and has full backups made beside that when ``BackupCourse`` says so.
final class BackupService {
    private let call: BackupCall
    private let standing: BackupStanding
    private let pages: BackupPages
    private let workers: BackupWorkers
    /// Seconds by which this host's full backups are late, so that not all begin at once.
    private let delay = Int64.random(in: 0...300)
    private var hasReachedCluster = false
    /// What was restorable before a listing lacked some of it.
    private var suspected: BackupInventory?

    private static let pause: Instant.Span = .seconds(5)
    /// How long `systemctl start` waits for the first full backup once the cluster has answered.
    private static let longestStartSeconds: UInt32 = 20
    /// Seconds after which a stop waits no longer for a cluster or a bucket.
    private static let longestStop: UInt32 = 30

    init(_ settings: BackupSettings) throws(CommandFailure) {
        let standing: BackupStanding
        do { standing = BackupStanding(try Log(LogOptions())) { Int64(time(nil)) } } catch { throw CommandFailure("\(error)") }
        self.standing = standing
        // A bucket's spool holds only what is about to be uploaded.
        do { try PrivateTmp().requireDurable(settings.bucket == nil ? [settings.spool] : []) } catch {
            throw .usage(error.message)
        }
        PrivateTmp().warn(of: [settings.spool], standing.log)
        call = try BackupCall(settings) { standing.report($0, of: .cluster) }
        do throws(DiskError) { try LinuxDisk().createDirectory(settings.spool, permissions: 0o700) } catch {
            throw CommandFailure(storage: error)
        }
        pages = try BackupPages(
            standing, SettingsPage(read: settings.pending), sockets: settings.sockets, settings.pages,
            settings.bootstrapRequest.isEmpty ? nil : InstallationLookup(settings))
        workers = BackupWorkers(settings, standing)
        standing.change { $0.progress = BackupProgress(interval: settings.interval) }
        BackupWatchdog.start(standing)
    }

    func run() -> Never {
        ProcessSignals.install { [standing] wish in
            guard wish == .stop else { return }
            standing.change { $0.isStopping = true }
            sleep(Self.longestStop)
            Self.end(standing, status: 1)
        }
        ScratchDirectory.sweep(call.settings.spool)
        for path in SpooledStorage.unsent(in: call.settings.spool, on: LinuxDisk()) where path != call.settings.changesDirectory {
            standing.warn("\(path) holds changes for a previous bucket; they are uploaded when `to` names that bucket again")
        }
        while !isStopping {
            do throws(CommandFailure) { try serve() } catch {
                standing.report(error.description, of: .cluster)
                wait { isStopping }
            }
        }
        // What does not reach the bucket now is sent after the next start.
        wait { standing.read { $0.stored == $0.written } }
        Self.end(standing, status: 0)
    }

    /// A full backup that is being made is given up.
    private static func end(_ standing: BackupStanding, status: Int32) -> Never {
        standing.log.flush()
        ScratchDirectory.removeAll()
        _exit(status)
    }

    private var isStopping: Bool { standing.read(\.isStopping) }
    private func now() -> Int64 { Int64(time(nil)) }

    /// For one pause at most.
    private func wait(until isOver: () -> Bool) {
        let end: Instant = SystemClock.now() + Self.pause
        while !isOver(), SystemClock.now() < end { standing.serviceSignal.wait(end - SystemClock.now()) }
    }

    /// Listing a bucket or making a large backup can take any time. If the unit's start timed out meanwhile, they would never finish.
    private func reachedCluster() {
        guard !hasReachedCluster else { return }
        hasReachedCluster = true
        DaemonThread.start("backup-ready") { [standing] in
            sleep(Self.longestStartSeconds)
            standing.notifyReady()
        }.detach()
    }

    /// Works on the backups of the cluster that answers, until another one does, a login is required, or another host has taken over.
    private func serve() throws(CommandFailure) {
        let status = try call.run.ask(StatusRequest())
        let cluster = hexadecimal(status.header?.clusterId ?? 0)
        let awaitsPromotion: Bool = try call.run.cluster().endpoints.count == 1 && status.isLearner
        standing.change { $0.awaitsPromotion = awaitsPromotion }
        reachedCluster()
        let duty = workers.isOnDuty(for: cluster)
        standing.change { $0.progress.setOnDuty(duty == true && !awaitsPromotion, now: SystemClock.now()) }
        guard duty == true, !awaitsPromotion else {
            for part in [BackupStanding.Part.cluster, .changes, .full, .loss] { standing.report(nil, of: part) }
            if standing.read(\.standsBy) { ExitNote(in: call.settings.spool).clear() }
            if duty == false || awaitsPromotion { standing.notifyReady() }
            return wait { isStopping || workers.isOnDuty(for: cluster) != duty }
        }
        let collection = call.collection(of: cluster)
        let all: BackupCollection.Contents = try tidiedContents(collection)
        // Only now are the credentials known to work.
        ExitNote(in: call.settings.spool).clear()
        // A clone's data continues the original's timeline, and its changes would overwrite the original's.
        let ownership: HistoryOwnership = try BackupOwner(queriedBy: call, comparesData: status.leader != 0).ownership(
            collection, all)
        if let warning = ownership.warning { standing.warn(warning) }
        let contents: BackupCollection.Contents = all.keeping(ownership.owns)
        if let file = contents.unreadable.last { standing.warn("\(file); quorate backup list shows all unreadable files") }
        var course = BackupCourse(call.settings.schedule, delay: delay, newest: contents.newest?.fulls.last)
        standing.change { facts in
            (facts.newest, facts.verified) = (contents.fulls.last, contents.fulls.last(where: \.isVerified)?.taken ?? 0)
            (facts.rehearsed, facts.isListed) = (BackupRehearsal.last(in: call.settings.spool), true)
        }
        var resumed = try resume(contents.newest, collection)
        if let loss = try loss(in: contents, of: cluster) {
            standing.change { $0.isRestorable = false }
            standing.report(loss + ", so a new full backup is needed", of: .loss)
            if let before = suspected { reportGap(after: before.full.revision, loss) }
            course.lostChanges(loss)
        } else if course.newest?.isWritten(with: call.settings.keys) == false {
            course.lostChanges("the newest full backup may not be encrypted to the recipients in encrypt-to")
        } else if let newest = course.newest, contents.unreadable.contains(where: { $0.isNewer(than: newest) }) {
            // Otherwise `latest` would fail until the next scheduled backup.
            course.lostChanges("the newest manifest is unreadable")
        } else if let source = course.newest?.source, source.placement(of: ownership.source) != .same {
            // Otherwise the backups would not be recognized after the next compaction.
            course.lostChanges("the newest full backup has none of the present members")
        } else if let newest = course.newest, newest.bootstrapRequest != call.settings.bootstrapRequest {
            course.lostChanges("the newest full backup does not record the present bootstrap request")
        } else if resumed == nil {
            course.lostChanges("cannot confirm that the cluster continues the stored history")
        }
        suspected = nil
        if resumed == nil, let timeline = contents.newest, let full = timeline.fulls.last,
            case let last = timeline.chain(after: full).last, last < status.header?.revision ?? 0
        {
            reportGap(after: last, "the stored changes cannot be continued")
        }
        while true {
            let recording = if let resumed = resumed.take() { resumed } else { try begin(cluster) }
            // However it ends, what has come is kept.
            defer { recording.close() }
            guard case .lost(let reason) = try follow(recording, of: cluster, &course) else { return }
            reportGap(after: recording.lastRevision, reason)
            course.lostChanges(reason)
        }
    }

    /// nil also if `backup create` has stored a newer backup, and has pruned the one that this service knew.
    private func loss(in contents: BackupCollection.Contents, of cluster: String) throws(CommandFailure) -> String? {
        let before: BackupInventory? = suspected.flatMap { $0.full.cluster == cluster ? $0 : nil }
        guard let newest = contents.newest?.fulls.last, before.map({ !newest.isOlder(than: $0.full) }) ?? true else {
            return before?.loss(among: contents.names)
        }
        let revision: Int64 = before.flatMap { $0.full.timeline == newest.timeline ? $0.revision : nil } ?? newest.revision
        return try workers.loss(of: BackupInventory(full: newest, revision: revision), among: contents.names, call)
    }

    private func reportGap(after revision: Int64, _ reason: String) {
        guard call.settings.interval > .zero else { return }
        standing.warn("point-in-time recovery has a gap between revision \(revision) and the next full backup: \(reason)")
        standing.change { $0.lastGap = now() }
    }

    /// What has no manifest may be about to get one: from whoever holds the workplace, or from another host.
    private func tidiedContents(_ collection: BackupCollection) throws(CommandFailure) -> BackupCollection.Contents {
        let workplace = try? BackupWorkplace(call.settings.workplace(of: collection.cluster), on: LinuxDisk())
        defer { withExtendedLifetime(workplace) {} }
        let contents = try collection.contents()
        let (isAlone, yesterday) = (workplace != nil && !call.settings.isShared, FullBackup.name(at: now() - 86_400))
        try? collection.storage.remove(contents.fragments.filter { isAlone || $0 < yesterday }, of: collection.cluster)
        return contents
    }

    private func resume(_ timeline: BackupTimeline?, _ collection: BackupCollection) throws(CommandFailure) -> BackupRecording? {
        guard let timeline, let full = timeline.fulls.last,
            let mark = HistoryMark(endOf: timeline, in: collection, workplace: call.settings.workplace(of: collection.cluster))
        else { return nil }
        let head = BackupTimeline.Head(
            revision: timeline.chain(after: full).last, time: timeline.end, authChanges: timeline.head?.authChanges ?? [])
        return try BackupRecording(call, standing, cluster: collection.cluster, timeline: timeline.id, after: head, mark: mark)
    }

    /// Recording begins before the timeline's first full backup, which may take longer than the cluster keeps its changes.
    private func begin(_ cluster: String) throws(CommandFailure) -> BackupRecording {
        let time = now()
        guard let revision = try call.run.ask(RangeRequest(key: [0], countOnly: true)).header?.revision,
            (0..<Int64.max).contains(revision)
        else {
            throw CommandFailure("the cluster returned no revision")
        }
        return try BackupRecording(
            call, standing, cluster: cluster, timeline: BackupTimeline.newID(), after: .init(revision: revision, time: time),
            mark: nil)
    }

    /// nil where this host is to work no longer.
    private func follow(_ recording: BackupRecording, of cluster: String, _ course: inout BackupCourse) throws(CommandFailure)
        -> BackupRecording.End?
    {
        standing.change { facts in
            facts.isRestorable = !course.isInterrupted
            facts.progress.setRecording(true, now: SystemClock.now())
        }
        if !course.isInterrupted { standing.report(nil, of: .loss) }
        defer {
            _ = workers.expect(nil)
            standing.change { $0.progress.setRecording(false, now: SystemClock.now()) }
        }
        while !isStopping, workers.isOnDuty(for: cluster) == true {
            if let end = try recording.turn(isBrief: workers.isBusyWithFull) { return end }
            switch workers.takeOutcome() {
            case .success(let made) where made.cluster != cluster && made.timeline == recording.timeline:
                course.failed(at: now())
                standing.report("the endpoints belong to different clusters: \(cluster) and \(made.cluster)", of: .full)
            case .success(let made):
                note(made)
                guard made.cluster == cluster, made.timeline == recording.timeline || call.settings.interval == .zero else {
                    break
                }
                guard made.revision >= recording.start else {
                    return .lost("the last full backup is older than the first change")
                }
                course.made(made)
                recording.made(made)
                standing.change { $0.isRestorable = true }
                standing.report(nil, of: .loss)
            case .failure(let error):
                course.failed(at: now())
                standing.report(error.description, of: .full)
            case nil: break
            }
            if !course.isInterrupted { standing.notifyReady() }
            let restorable: BackupManifest? = course.isInterrupted ? nil : course.newest
            let written: Int64 = call.settings.interval > .zero ? recording.writtenRevision : 0
            suspected = workers.expect(restorable.map { BackupInventory(full: $0, revision: written) })
            // As after a restart, the service goes on from what is left.
            guard suspected == nil else { return nil }
            guard recording.isInTouch else { continue }
            if let (users, time) = workers.takeAuthState() {
                recording.authHistory.saw(users, at: time, newest: course.newest)
                course.sawUsers(users)
            }
            guard let reason = course.reasonForFull(at: now()) else { continue }
            // Without a watch nothing tells that two backups are of one history.
            workers.beginFull(
                of: cluster, in: call.settings.interval > .zero ? recording.timeline : BackupTimeline.newID(), reason: reason)
        }
        try recording.finish(newest: course.newest)
        return nil
    }

    private func note(_ made: BackupManifest) {
        standing.log.info(
            "made a full backup",
            ["id": .string(made.id), "revision": .int(made.revision), "size": .string(ByteSize.decimal(Int64(made.storedBytes)))])
        standing.change { facts in
            (facts.newest, facts.rehearsed) = (made, BackupRehearsal.last(in: call.settings.spool))
            if made.isVerified { facts.verified = now() }
        }
        standing.report(nil, of: .full)
    }
}
