import Budget
import ClusterIdentity
import Configuration
import Daemon
import Enrolment
import Glibc
import Host
import LinuxHost
import Member
import PageStore
import Rebuild
import Records
import Telemetry
import WAL

extension MemberConfiguration {
    var directory: DataDirectory { DataDirectory(dataDirectory, walPath: walDirectory.isEmpty ? nil : walDirectory) }
    var rebuildFiles: RebuildFiles { RebuildFiles(LinuxDisk(), directory) }
    /// A restart would force a new cluster again.
    var repairsAutomatically: Bool { autoRepair && !forceNewCluster }

    /// No operator watches a pod, so there it is the default.
    fileprivate var replacesDamagedMembers: Bool {
        autoReplace || !statefulSetSizeFile.isEmpty && !explicitSettings.contains("auto-replace")
    }

    /// Without syncs, a power cut would leave all members waiting for each other.
    var recoveryPolicy: RecoveryPolicy {
        RecoveryPolicy(
            repairs: repairsAutomatically,
            replaces: replacesDamagedMembers && repairsAutomatically && !unsafeNoFsync)
    }

    /// What the cluster record says of this member's last run.
    var recorded: SelfReplacement.Recorded? {
        guard !pkiDirectory.isEmpty, let record = try? PKIDirectory(pkiDirectory).storedRecord(), record.member != 0 else {
            return nil
        }
        return SelfReplacement.Recorded(LogMetadata(member: record.member, cluster: record.cluster), members: record.members)
    }
}

/// Opens a member with the settings of its configuration.
struct DirectoryOpener {
    let configuration: MemberConfiguration
    let log: Log
    let metrics: MemberMetrics
    let notifier: ServiceNotifier
    let clientBudget: MemoryBudget

    private var isPod: Bool { !configuration.statefulSetSizeFile.isEmpty }

    /// Opens or makes the data directory the configuration names.
    func open(_ first: FirstStart) throws(MemberFailure) -> OpenedMember {
        let disk = ObservedDisk(LinuxDisk(), metrics, log)
        let directory = configuration.directory
        var settings = settings(memberID: first.memberID, clusterID: first.clusterID)
        settings.joinsAsLearner = first.remotes.first { $0.id == first.memberID }?.isLearner ?? false
        settings.replacement = try ReplacementRecord.read(disk, directory)
        settings.movedPeerURLs = configuration.movedPeerURLs
        let memory: Int = MemoryLimit.bytes()
        // Otherwise a member could run within its limit, and be unable to start again.
        settings.snapshotBytes = min(settings.snapshotBytes, memory / 8)
        if let release = first.behavesAs?.release { settings.behavesAs = release }
        var opening = MemberOpening(
            settings: settings, disk: disk, directory: directory, initialMembers: first.founders,
            salt: SystemRandom.number())
        opening.foundedCluster = MemberIdentity.clusterID(members: first.founders.map(\.id))
        opening.formerPeers = first.hasRunBefore ? first.remotes : nil
        opening.recordedIdentity = configuration.recorded?.identity
        opening.pageFileOptions.commitMeter = commitMeter
        opening.pageFileOptions.yieldProcessor = { sched_yield() }
        opening.pageFileOptions.readAheadLimit = memory / 2
        opening.pageFileOptions.cacheableSize = memory / 4 * 3
        opening.pageFileOptions.usesKernelReadAhead = false
        opening.syncs = !configuration.unsafeNoFsync
        opening.forcesNewCluster = configuration.forceNewCluster
        let log = log
        var segment = 0
        opening.progress = { [self] step in
            notifier.report(step)
            switch step {
            case .replayed(let progress):
                let fields: KeyValuePairs<String, LogValue> = [
                    "segment": .int(progress.segment), "segments": .int(progress.segments), "offset": .int(progress.offset),
                ]
                // A line for each 64 MB tells an operator how far a long start is.
                if progress.segment == segment {
                    log.debug("reading the write-ahead log", fields)
                } else {
                    log.info("reading the write-ahead log", fields)
                }
                segment = progress.segment
            case .scanned: break
            case .indexed(let count): log.info("restoring the key index", ["revisions": .int(count)])
            }
        }
        notifier.post(.progress("opening \(configuration.dataDirectory)"))
        TestHooks.replaySlowly { part, parts in
            notifier.post(.progress("reading the write-ahead log slowly, for a test: \(part) of \(parts)"))
        }
        let began = SystemClock.now()
        let opened = try opening.open()
        for notice in opened.notices { note(notice, opened.settings, since: began) }
        if opened.pageFile.space.size > opening.pageFileOptions.readAheadLimit { uncacheLog(in: directory.walPath) }
        return opened
    }

    /// The start has read the WAL twice, so the kernel would keep it in preference to the page file.
    private func uncacheLog(in path: String) {
        let disk: LinuxDisk = LinuxDisk()
        for name in (try? disk.list(path)) ?? [] where name.hasSuffix(".wal") {
            guard let file = try? disk.open(path + "/" + name, .readOnly) else { continue }
            file.letGo(of: 0..<((try? file.size()) ?? 0))
            file.close()
        }
    }

    private var commitMeter: CommitMeter {
        let disk = metrics.disk
        return CommitMeter(now: { SystemClock.now().nanoseconds }) { times in
            disk.backendCommit.observe(Double(times.total) * 1e-9)
            disk.backendCommitRebalance.observe(Double(times.rebalance) * 1e-9)
            disk.backendCommitSpill.observe(Double(times.spill) * 1e-9)
            disk.backendCommitWrite.observe(Double(times.write) * 1e-9)
        }
    }

    func settings(memberID: UInt64, clusterID: UInt64) -> MemberSettings {
        var settings = MemberSettings(
            memberID: memberID, clusterID: clusterID, name: configuration.name,
            clientURLs: configuration.advertiseClientURLs.map(\.description), seed: SystemRandom.number())
        // Always one that this program knows by heart.
        if let release = try? ClusterVersion(parsing: configuration.compatibilityVersion.etcdVersion) {
            settings.behavesAs = release
        }
        settings.followsDirectory = configuration.compatibilityVersion == .automatic
        settings.heartbeatInterval = .milliseconds(Int64(configuration.heartbeatMilliseconds))
        settings.electionTimeout = .milliseconds(Int64(configuration.electionMilliseconds))
        settings.preVote = configuration.preVote
        settings.advancesInitialElection = configuration.initialElectionTickAdvance
        settings.snapshotCount = configuration.effectiveSnapshotCount(behavingAs: configuration.compatibilityVersion)
        if configuration.explicitSettings.contains("snapshot-catchup-entries") {
            settings.catchUpEntries = configuration.snapshotCatchUpEntries
        }
        settings.meter = MemberMeasuring(metrics, log, slowApply: configuration.warningApplyDuration)
        settings.largestHeldLogBytes = min(settings.largestHeldLogBytes, clientBudget.total / 2)
        settings.quota = configuration.effectiveQuotaBytes
        settings.passwordHash = ClearPasswords.hasher(cost: Int(clamping: configuration.bcryptCost))
        settings.commitInterval = Instant.Span(configured: configuration.effectiveBackendBatchInterval)
        settings.commitChanges = Int(configuration.effectiveBackendBatchLimit)
        settings.maximumSnapshotFiles = configuration.maxSnapshotFiles == 0 ? .max : Int(clamping: configuration.maxSnapshotFiles)
        settings.maximumSegments = configuration.maxWALFiles == 0 ? .max : Int(clamping: configuration.maxWALFiles)
        settings.compactsNearQuota = configuration.nospaceAutoCompact
        settings.liftsNoSpace = configuration.nospaceAutoDisarm
        if configuration.autoDefragmentationDelay > .zero {
            settings.autoDefragmentationDelay = Instant.Span(configured: configuration.autoDefragmentationDelay)
        }
        settings.strictReconfiguration = configuration.strictReconfigurationCheck
        if configuration.featureGates.isEnabled(.compactHashCheck) {
            settings.corruption.compactionInterval = Instant.Span(configured: configuration.compactHashCheckTime)
            if configuration.featureGates.isChosen(.compactHashCheck) { settings.corruption.largestHashedDatabase = .max }
        }
        if configuration.corruptCheckTime > .zero {
            settings.corruption.scanInterval = Instant.Span(configured: configuration.corruptCheckTime)
        }
        settings.corruption.alarmsAgainstEtcd = configuration.corruptAlarmAgainstEtcd
        settings.corruption.verifiesAtStart = configuration.featureGates.isEnabled(.initialCorruptCheck)
        settings.corruption.repairsAutomatically = configuration.repairsAutomatically
        settings.replacesDamagedMembers = configuration.replacesDamagedMembers
        settings.shortestScrubPause = .seconds(30)
        settings.autoPromote = configuration.autoPromote || isPod
        settings.allowsTwoVoters = configuration.allowTwoVoters || isPod
        settings.zone = configuration.zone
        settings.leaderZones = configuration.leaderZones
        settings.learnerLimit = Int(configuration.maxLearners)
        switch configuration.autoCompaction {
        case .periodic(let retention): settings.autoCompaction = .periodic(Instant.Span(configured: retention))
        case .revisions(let count): settings.autoCompaction = .revisions(count)
        case nil: settings.autoCompaction = .off
        }
        return settings
    }

    private func note(_ notice: OpenedMember.Notice, _ settings: MemberSettings, since began: Instant) {
        let took = LogValue.string("\(Int((SystemClock.now() - began).seconds * 1000))ms")
        switch notice {
        case .created:
            log.info(
                "starting local member",
                ["local-member-id": .id(settings.memberID), "cluster-id": .id(settings.clusterID), "took": took])
        case .restarted(let commit, let snapshot):
            log.info(
                "restarting local member",
                [
                    "cluster-id": .id(settings.clusterID), "local-member-id": .id(settings.memberID),
                    "commit-index": .int(commit),
                    "snapshot-index": .int(snapshot), "took": took,
                ])
            if settings.corruption.verifiesAtStart {
                log.info("starting initial corruption check", ["local-member-id": .id(settings.memberID)])
            }
        case .logEndLost(let last, let applied):
            log.error(
                "the write-ahead log is truncated; continuing from the page file at a raised revision, without any later writes",
                ["last-index": .int(last), "applied-index": .int(applied)])
        case .tornTail(let file, let offset):
            log.warn("removed a WAL record torn by a crash", ["file": .string(file), "offset": .int(offset)])
        case .logRepaired(let damage):
            log.warn(
                "restored WAL records from their second copy; unless the power has failed, check the disk",
                ["file": .string(damage.path), "offset": .int(damage.offset)])
        case .logRewritten(let damage):
            for found in damage { log.note(found) }
            metrics.server.automaticRepairs.labelled("rewritten").increment()
            log.warn("wrote a new write-ahead log from the intact records")
        case .badBlocksCleared(let count):
            metrics.server.automaticRepairs.labelled("rewritten").increment()
            log.warn("overwrote unreadable free pages of the page file; check the disk", ["blocks": .int(count)])
        case .brokenSnapshot(let file, let reason):
            log.warn("moved a corrupt snapshot file aside", ["file": .string(file), "reason": .string(reason)])
        case .adoptedDatabase(let index):
            log.info("installed the database of a received snapshot", ["snapshot-index": .int(index)])
        }
    }
}

extension Instant.Span {
    /// What operators ask for in centuries is never due, and must not lie beyond the clock's end.
    fileprivate init(configured duration: Duration) { self = min(Instant.Span(duration), .seconds(100 * 366 * 86_400)) }
}
