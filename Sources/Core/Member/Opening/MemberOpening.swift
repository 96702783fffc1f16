import Host
import MVCC
import PageStore
import Raft
import Records
import StateMachine
import WAL

/// Opens a data directory, or makes one for the first start of a new cluster.
public struct MemberOpening {
    public var settings: MemberSettings
    public let disk: any Disk
    public let directory: DataDirectory
    /// The members of a cluster that starts now; empty for a member that joins one. Ignored when the directory's log holds
    /// anything already.
    public let initialMembers: [MemberRecord]
    /// The cluster that these make; nil where they count whichever cluster the log names.
    public var foundedCluster: UInt64?
    /// Set if a record outside the data directory says that this member has run before.
    public var recordedIdentity: LogMetadata?
    /// Set if the directory is empty, and these members know this one as having run.
    public var formerPeers: [MemberRecord]?
    public var pageFileOptions = PageFileOptions()
    /// Also checks the segments from before the newest snapshot, as etcd and the offline tools do.
    public var readsWholeLog: Bool = false
    public var syncs = true
    /// Make a cluster of this member alone out of the data that is there.
    public var forcesNewCluster = false
    /// Bytes set aside for the records of a segment. With its trailer, the file is as large as etcd's.
    public var segmentSize = 64_000_000 - WriteAheadLog.Options.trailerSpace
    /// Drawn anew for each start: no earlier life of the member had it.
    public var salt: UInt64
    public var progress: (OpeningProgress) -> Void = { _ in }

    public init(
        settings: MemberSettings, disk: any Disk, directory: DataDirectory, initialMembers: [MemberRecord], salt: UInt64
    ) {
        self.settings = settings
        self.disk = disk
        self.directory = directory
        self.initialMembers = initialMembers
        self.salt = salt
    }

    public func open() throws(MemberFailure) -> OpenedMember {
        let exists: Bool = try directory.hasLog(on: disk)
        try prepareDirectories(hasLog: exists)
        var notices: [OpenedMember.Notice] = exists ? [] : [.created]
        let opening = StateMachineOpening(disk: disk, directory: directory, options: pageFileOptions)
        var keys: IndexBuilder = makeIndexBuilder()
        var file = try openPageFile(opening, &keys, &notices)
        let applied = try opening.consistentIndex(of: file)
        let snapshots = SnapshotDirectory(disk, path: directory.snapshotPath)
        do throws(SnapshotError) { try snapshots.removeLeftovers() } catch { throw .snapshot(error) }
        // With a new log every write would be taken for one that the page file holds already, and lost.
        guard exists || applied == 0 else {
            let reason: String =
                "\(directory.pageFilePath) has entries up to \(applied), but there is no WAL in \(directory.walPath): is its disk mounted, and "
                + "--wal-dir correct?"
            let hasNoMountPoint: Bool =
                directory.walPath == DataDirectory(directory.path).walPath
                && (try? disk.list(directory.memberPath))?.contains("wal") == false
            throw hasNoMountPoint ? .missingLog(reason) : .missingFiles(reason)
        }
        let origin: PageFileOrigin?
        do throws(DiskError) { origin = try PageFileOrigin.read(disk, directory) } catch { throw .disk(error) }
        var wal = LogOpening(self)
        var found = FoundSnapshot()
        func openFromNewestSnapshot() throws(MemberFailure) -> WriteAheadLog {
            found = try FoundSnapshot(newestIn: directory, on: disk, pages: opening.pages(of: file), readsWholeLog: readsWholeLog)
            notices += found.notices
            file = try takingReceivedDatabase(file, &keys, opening, found, &notices)
            let completeness = try LogCompleteness(disk, directory, pages: try opening.pages(of: file), origin: origin)
            return try wal.open(from: found.logStart, completeness)
        }
        func openOrRepair() throws(MemberFailure) -> WriteAheadLog {
            if let notice = try wal.repair(.last) { notices.append(notice) }
            do { return try openFromNewestSnapshot() } catch {
                guard case .log = error, let notice = try wal.repair(.previous) else { throw error }
                notices.append(notice)
            }
            return try openFromNewestSnapshot()
        }
        /// Returns whether it has raised the revision.
        func salvageLog(after failure: MemberFailure) throws(MemberFailure) -> Bool {
            let source = LogSalvage.Source(
                disk: disk, directory: directory, pages: try opening.pages(of: file), origin: origin, identity: recordedIdentity,
                shortLog: wal.shortLog
            ) { progress(.scanned(bytes: $0)) }
            let salvage = try LogSalvage(after: failure, source)
            let raises: Bool = salvage.mayHaveLostWrites && !pageFileOptions.isReadOnly
            if raises { try opening.raiseRevision(in: file) }
            notices += try salvage.write(segmentSize: segmentSize)
            return raises
        }
        func openOrSalvage() throws(MemberFailure) -> WriteAheadLog {
            do { return try openOrRepair() } catch {
                if try salvageLog(after: error) {
                    // The key index is built while the file is opened.
                    file.close()
                    keys = makeIndexBuilder()
                    file = try opening.openPageFile(building: keys)
                }
            }
            return try openFromNewestSnapshot()
        }
        let identity = LogMetadata(member: self.settings.memberID, cluster: self.settings.clusterID)
        var log: WriteAheadLog
        if exists { log = try openOrSalvage() } else { log = try wal.create(identity, formerPeers: formerPeers) }
        var settings = settings
        let metadata = try LogMetadata(log.metadata, in: directory)
        settings.memberID = metadata.member
        settings.clusterID = metadata.cluster
        var replay = log.takeReplay() ?? Replay()
        replay.dropEntries(through: found.marker.index)
        if let torn = replay.tornTail { notices.append(.tornTail(file: torn.file, offset: torn.offset)) }
        let machine = try openMachine(&settings, file, keys, opening, found, replay.entries)
        // What a repair has copied proves nothing about the entries in this member's log.
        let appliedHere = machine.appliedIndex > origin?.repairedThrough ?? 0 ? machine.appliedIndex : 0
        if forcesNewCluster, machine.appliedIndex > max(appliedHere, replay.hardState.commit, found.marker.index) {
            // The new cluster's first entries would get indexes that count as applied.
            throw .configuration(
                "\(directory.pageFilePath) is a repaired copy that is ahead of this member's WAL: instead of --force-new-cluster, "
                    + "restore from that file with quorate snapshot restore --skip-hash-check")
        }
        try found.derived?.save(in: snapshots, &log)
        var persisted = try begin(&log, replay, found, applied: appliedHere, settings)
        let (abstention, isContradicted) = try readRecords(hasData: found.marker.index > 0 || !replay.entries.isEmpty)
        persisted.doubt = abstention?.doubt(leader: log.leader(of: persisted.hardState.term))
        if settings.seededBug == .forgottenVote { persisted.hardState.vote = 0 }
        if exists { notices.append(.restarted(commit: persisted.hardState.commit, snapshot: found.marker.index)) }
        return OpenedMember(
            settings: settings, log: log, snapshots: snapshots, machine: machine, persisted: persisted,
            pageFileInUse: Int64(file.space.inUse), salt: salt, opening: opening, pageFile: file,
            notices: notices, origin: origin, storedMembers: try opening.storedMembers(in: file), abstention: abstention,
            isContradicted: isContradicted)
    }

    // MARK: files

    private func prepareDirectories(hasLog: Bool) throws(MemberFailure) {
        // Files that were created now would be hidden by a late mount.
        if hasLog, (try? disk.exists(directory.snapshotPath)) == false,
            recordedIdentity != nil && (try? disk.exists(directory.memberPath)) == false
                || (try? WriteAheadLog.read(disk, directory.walPath, from: SnapshotMarker())) == nil
        {
            throw .missingFiles(
                "there is a WAL in \(directory.walPath), but \(directory.snapshotPath) is missing: is its disk mounted?")
        }
        do throws(DiskError) {
            try disk.createDirectory(directory.snapshotPath, permissions: 0o700)
            let parent = String(directory.walPath[..<(directory.walPath.lastIndex(of: "/") ?? directory.walPath.startIndex)])
            if !parent.isEmpty { try disk.createDirectory(parent, permissions: 0o700) }
        } catch {
            throw .disk(error)
        }
    }

    /// The records that keep the member out of elections. A forced cluster has no other members, so it removes them.
    private func readRecords(hasData: Bool) throws(MemberFailure) -> (AbstentionRecord?, isContradicted: Bool) {
        do {
            if forcesNewCluster, hasData {
                try AbstentionRecord.remove(disk, directory)
                try ContradictionRecord.remove(disk, directory)
            }
            return (try AbstentionRecord.read(disk, directory), try ContradictionRecord.exists(disk, directory))
        } catch { throw .disk(error) }
    }

    /// After a read error, opens the file without touching its bad blocks.
    private func openPageFile(_ opening: StateMachineOpening, _ keys: inout IndexBuilder, _ notices: inout [OpenedMember.Notice])
        throws(MemberFailure) -> PageFile
    {
        if [directory.readErrorPath, directory.pageFilePath].contains(where: { (try? disk.exists($0)) != true }) {
            do { return try opening.openPageFile(building: keys) } catch {
                guard case .disk(let cause) = error, cause.isFailedRead else { throw error }
            }
            keys = makeIndexBuilder()
        }
        let bad: BadBlocks
        do { bad = try BadBlocks(of: directory.pageFilePath, on: disk) { progress(.scanned(bytes: $0)) } } catch {
            throw .disk(error)
        }
        let file: PageFile = try opening.openPageFile(building: keys, badBlocks: bad)
        if !bad.isEmpty { notices.append(.badBlocksCleared(bad.ranges.count)) }
        try? disk.remove(directory.readErrorPath)
        return file
    }

    /// After a crash between the arrival of a leader's snapshot and the swap of the databases the swap is made up for.
    private func takingReceivedDatabase(
        _ file: PageFile, _ keys: inout IndexBuilder, _ opening: StateMachineOpening, _ found: FoundSnapshot,
        _ notices: inout [OpenedMember.Notice]
    ) throws(MemberFailure) -> PageFile {
        let applied = try opening.consistentIndex(of: file)
        guard applied < found.marker.index else { return file }
        guard try opening.adoptDatabase(at: found.marker.index) else {
            guard applied > 0 else { throw .pageFile("\(directory.pageFilePath) was missing or is empty, but a WAL exists") }
            throw .pageFile(
                "\(directory.pageFilePath) has entries up to \(applied), but the newest snapshot is at "
                    + "\(found.marker.index): the page file is too old for the WAL")
        }
        notices.append(.adoptedDatabase(index: found.marker.index))
        keys = makeIndexBuilder()
        let adopted = try opening.openPageFile(building: keys)
        let newest = try opening.consistentIndex(of: adopted)
        guard newest >= found.marker.index else {
            throw .pageFile(
                "the database received with the snapshot at \(found.marker.index) only has entries up to \(newest)")
        }
        return adopted
    }

    /// What raft starts from. An empty log is that of a member which never got past its creation. Where it founds the cluster,
    /// the entries that make its first configuration are written, as committed, the way every member of a new cluster writes
    /// them; where it joins one, its leader tells it everything.
    private func begin(
        _ log: inout WriteAheadLog, _ replay: Replay, _ found: FoundSnapshot, applied: LogIndex, _ settings: MemberSettings
    ) throws(MemberFailure) -> PersistedState {
        var state = PersistedState(
            hardState: replay.hardState, confState: found.confState, snapshotIndex: found.marker.index,
            snapshotTerm: found.marker.term, entries: replay.entries, applied: found.marker.index)
        // The commit index is not synced on its own. What the page file holds was committed.
        let held = min(applied, replay.entries.last?.index ?? found.marker.index)
        state.hardState.commit = max(state.hardState.commit, found.marker.index, held)
        state.hardState.term = max(state.hardState.term, found.marker.term)
        let member = settings.memberID
        // The directory of a member that was to join a cluster founds no other, whatever it is told later.
        let foundsThis =
            initialMembers.contains { $0.id == member } && (foundedCluster ?? settings.clusterID) == settings.clusterID
        guard found.marker.index == 0, replay.entries.isEmpty, replay.hardState == HardState(), foundsThis else {
            // A member that has yet to join has no data to make a cluster of.
            guard forcesNewCluster, found.marker.index > 0 || !replay.entries.isEmpty else {
                // A snapshot counts for later starts, etcd's too, only behind a commit index in the log that reaches it.
                if state.hardState != replay.hardState {
                    do throws(WALError) { _ = try log.append(state.hardState, [], sync: false) } catch { throw .log(error) }
                }
                return state
            }
            let last = state.entries.last?.index ?? state.snapshotIndex
            guard state.hardState.commit <= last else {
                throw .raft(.commitOutOfRange(commit: state.hardState.commit, last: last))
            }
            let forced = ForcedCluster(state, member: member)
            do throws(WALError) { _ = try log.append(forced.state.hardState, forced.added, sync: true) } catch {
                throw .log(error)
            }
            return forced.state
        }
        state.entries = Founding.entries(of: initialMembers)
        state.hardState = HardState(term: 1, vote: 0, commit: LogIndex(state.entries.count))
        do throws(WALError) { _ = try log.append(state.hardState, state.entries, sync: true) } catch { throw .log(error) }
        return state
    }

    // MARK: state machine

    private func makeIndexBuilder() -> IndexBuilder { IndexBuilder { [progress] in progress(.indexed(revisions: $0)) } }

    private func openMachine(
        _ settings: inout MemberSettings, _ file: PageFile, _ keys: IndexBuilder, _ opening: StateMachineOpening,
        _ found: FoundSnapshot,
        _ entries: [Entry]
    ) throws(MemberFailure) -> StateMachine {
        let (machine, version) = try opening.openMachine(file, settings, membership: found.membership, keys: keys)
        if settings.followsDirectory, let version, version >= ClusterVersion.lowest, let release = version.release {
            settings.behavesAs = release
        }
        let contents = ForeignContents(
            confState: found.confState, userKeys: found.userKeys, entries: entries, clusterVersion: version,
            downgrade: machine.membership.record.downgrade, applied: machine.appliedIndex, hasServed: machine.appliedTerm > 0,
            passedOver: machine.passedOverV2Index)
        let reasons = contents.refusals(behavingAs: settings.behavesAs)
        guard reasons.isEmpty else { throw .configuration("\(directory.path): \(reasons.joined(separator: "; "))") }
        return machine
    }
}

extension DataDirectory {
    /// A directory that cannot be read is an error, and never counts as empty.
    public func hasLog(on disk: any Disk) throws(MemberFailure) -> Bool {
        do { return try WriteAheadLog.exists(disk, walPath) } catch { throw .log(error) }
    }
}
