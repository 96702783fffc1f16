import Host
import MVCC
import PageStore
import Raft
import Records
import StateMachine
import StoredCluster
import WAL

/// Opens the page file of a data directory and reads the state machine out of it: at start, and again when a leader's snapshot has
/// taken its place.
public struct StateMachineOpening: Sendable {
    public let disk: any Disk
    public let directory: DataDirectory
    public var options: PageFileOptions

    init(disk: any Disk, directory: DataDirectory, options: PageFileOptions) {
        self.disk = disk
        self.directory = directory
        self.options = options
    }

    public var replacement: PageFileReplacement { PageFileReplacement(disk, directory, options: options) }

    func openPageFile(building keys: IndexBuilder, badBlocks: BadBlocks = BadBlocks()) throws(MemberFailure) -> PageFile {
        var options: PageFileOptions = options
        options.badBlocks = badBlocks
        let file: PageFile
        let refusal: String?
        do throws(PageFileError) {
            file = try PageFile.open(disk: disk, path: directory.pageFilePath, options: options, visitor: keys)
            refusal = try file.beginRead().refusalOfRelease(directory.pageFilePath)
            if !options.isReadOnly, refusal == nil { try PageCommitter(file).createBuckets() }
        } catch {
            switch error.reason {
            case .lockedByAnotherProcess: throw .locked("\(error)")
            case .disk(let error): throw .disk(error)
            default: throw .pageFile("\(error)")
            }
        }
        if let refusal { throw .configuration(refusal) }
        return file
    }

    /// Moves the database received with the snapshot at `index` into the page file's place. False when there is none.
    func adoptDatabase(at index: LogIndex) throws(MemberFailure) -> Bool {
        let received: String?
        do throws(SnapshotError) {
            received = try SnapshotDirectory(disk, path: directory.snapshotPath).database(at: index)
        } catch {
            throw .snapshot(error)
        }
        guard let received else { return false }
        do throws(DiskError) { try replacement.overwrite(with: received) } catch { throw .disk(error) }
        return true
    }

    /// Makes watchers list again after a loss of writes.
    func raiseRevision(in file: PageFile) throws(MemberFailure) {
        do {
            let compacted: Int64 = try SmallBuckets.compactRevision(file.beginRead())
            let transaction: PageStore.WriteTransaction = try file.beginWrite()
            try transaction.raiseRevision(by: PageStore.WriteTransaction.revisionsAfterLoss, from: compacted)
            try transaction.commit()
        } catch {
            if case .disk(let cause)? = (error as? PageFileError)?.reason { throw .disk(cause) }
            throw .pageFile("\(directory.pageFilePath): \(error)")
        }
    }

    /// The newest entry whose changes the page file holds.
    func consistentIndex(of file: PageFile) throws(MemberFailure) -> UInt64 {
        do { return try SmallBuckets.consistentIndex(try file.beginRead()) } catch {
            throw .pageFile("\(directory.pageFilePath): \(error)")
        }
    }

    func pages(of file: PageFile) throws(MemberFailure) -> ReadTransaction {
        do { return try file.beginRead() } catch { throw .pageFile("\(directory.pageFilePath): \(error)") }
    }

    func storedMembers(in file: PageFile) throws(MemberFailure) -> [MemberRecord] {
        do { return try SmallBuckets.members(try file.beginRead()) } catch {
            throw .pageFile("\(directory.pageFilePath): \(error)")
        }
    }

    /// Takes over what the small buckets say, and completes the index of keys.
    ///
    /// - Parameter membership: as of the raft snapshot the member starts from; the `members` bucket may be ahead of it.
    func openMachine(
        _ file: PageFile, _ settings: MemberSettings, membership: MembershipRecord, keys: IndexBuilder
    ) throws(MemberFailure) -> (machine: StateMachine, clusterVersion: ClusterVersion?) {
        do {
            let pages = try file.beginRead()
            let stored = try StoredState(pages, settings)
            let restored = try keys.finish(pages)
            var leases = stored.leases
            for item in restored.leasedKeys { leases.move(item.key, to: item.lease) }
            var membership = membership
            membership.downgrade = stored.downgrade
            var own = StateMachine.Settings(clusterID: settings.clusterID, memberID: settings.memberID, quota: settings.quota)
            own.passwordHash = settings.passwordHash
            own.inlineResponseBytes = settings.inlineResponseBytes
            let machine = StateMachine(
                settings: own,
                store: restored.store, leases: leases, alarms: stored.alarms,
                membership: Membership(membership, learnerLimit: settings.learnerLimit),
                appliedIndex: stored.consistentIndex, appliedTerm: stored.term,
                authentication: stored.authentication)
            machine.storedCheckpoints = stored.leaseCheckpoints
            machine.storedMembership = stored.membership
            machine.passedOverV2Index = stored.passedOverV2Index
            machine.pageFileSize = Int64(file.space.size)
            return (machine, stored.clusterVersion ?? membership.clusterVersion)
        } catch {
            throw .pageFile("\(directory.pageFilePath): \(error)")
        }
    }
}
