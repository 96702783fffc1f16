import Host
import MVCC
import Member
import PageStore
import PeerTransport
import Raft
import Records
import Simulation
import StateMachine
import WAL

/// What travels between members beside the messages of ``SimulatedTransport``: snapshots, databases and versions.
extension SimulatedCluster {
    /// False if the network loses the parcel.
    func transmit(_ parcel: Parcel) -> Bool {
        let arrivals = network.arrivals(of: parcel, now: now)
        for time in arrivals where time.nanoseconds != .max { queue.schedule(.deliver(parcel), at: time) }
        return !arrivals.isEmpty
    }

    /// Resets the member's streams in both directions, and refuses new ones until ``VirtualNetwork/restoreStreams(of:)``.
    public func breakStreams(of id: MemberID) {
        network.intercept(id)
        for member in members { member.process?.transport.resetInterceptedStreams() }
    }

    /// A firewall resets the connections that one member has made to another, and refuses new ones until
    /// ``VirtualNetwork/acceptConnections(from:to:)``.
    public func rejectConnections(from: MemberID, to: MemberID) {
        network.reject(from, to)
        member(from).process?.transport.host.resetConnections(to: to)
    }

    func send(_ snapshot: OutgoingSnapshot, from member: SimulatedMember) throws {
        // A copy would make the damaged members more than a minority.
        guard !member.hasDamagedPageFile else { return finishSnapshot(snapshot.message, .connection("the snapshot was lost")) }
        var database: [UInt8] = []
        var stream = SnapshotStream(snapshot.pages)
        do throws(PageFileError) { while let chunk = try stream.next() { database += chunk } } catch {
            throw Violation("member-failed", "m\(member.id) cannot read the database it sends: \(error)")
        }
        let message = snapshot.message
        counts.messages += 1
        observer?.sent(message, self)
        let parcel = Parcel(from: message.from, to: message.to, content: .snapshot(message, database: database))
        guard member.process?.transport.roster.status(of: message.to) == .member, transmit(parcel) else {
            counts.lostMessages += 1
            return finishSnapshot(message, .connection("the snapshot was lost"))
        }
    }

    /// The sender always learns what became of a snapshot.
    private func finishSnapshot(_ message: Message, _ failure: PeerFailure?) {
        guard let transport = runningMember(message.from)?.process?.transport else { return }
        transport.host.after(.milliseconds(failure == nil ? 1 : 30)) { [unowned transport] in
            transport.snapshotPosted(to: message.to, failure: failure)
        }
    }

    /// Lets a member know, should it still be the same process by then.
    private func report(_ report: PeerReport, to id: MemberID, after span: Instant.Span) {
        guard let member = members.first(where: { $0.id == id }) else { return }
        let life = member.life
        schedule(after: span) { [unowned self, unowned member] in
            guard member.life == life, let process = member.process, process.inbox.reports.count < 256 else { return }
            process.inbox.reports.append(report)
            scheduleTurn(member, at: now)
        }
    }

    /// Frees a clogged direction: everything it kept arrives at once.
    public func unclog(_ from: MemberID, _ to: MemberID) {
        for parcel in network.unclog(from, to) { unclogged(parcel) }
    }

    func unclogged(_ parcel: Parcel) { queue.schedule(.deliver(parcel), at: now) }

    func deliver(_ parcel: Parcel) throws {
        switch parcel.content {
        case .segment(let segment): segment.arrive()
        case .snapshot(let message, let database): try deliver(snapshot: message, database)
        }
    }

    private func deliver(snapshot message: Message, _ database: [UInt8]) throws {
        guard let member = runningMember(message.to), let process = member.process, let index = message.snapshot?.index else {
            return finishSnapshot(message, .connection("connection refused"))
        }
        guard process.transport.admit(message.from) != .removed else { return finishSnapshot(message, .removed) }
        let isTaken = try receive(database, at: index, member, process) && process.transport.deliver(message)
        finishSnapshot(message, isTaken ? nil : .refused("the snapshot was not stored"))
    }

    /// Stores the database that comes with a snapshot; false when the receiver's disk did not take it.
    private func receive(
        _ database: [UInt8], at index: LogIndex, _ member: SimulatedMember, _ process: MemberProcess
    ) throws -> Bool {
        let directory = SnapshotDirectory(disk(of: member), path: DataDirectory("/data").snapshotPath)
        do throws(SnapshotError) {
            counts.databasesReceived += 1
            var received = try directory.receiveDatabase(at: index, number: UInt64(counts.databasesReceived))
            var failure: SnapshotError?
            database.withUnsafeBytes { bytes in
                do throws(SnapshotError) { try received.append(bytes) } catch { failure = error }
            }
            if let failure { throw failure }
            _ = try received.finish()
            return true
        } catch {
            // A daemon reports the loss and goes on; what follows shows whether its disk still works.
            if member.crashOnDiskFault != nil { try died(member, "\(error)", failures: process.injectedFailuresAtStart) }
            return false
        }
    }

    /// Another member's database as of its newest commit, for a repair. It may be on its way for long.
    func fetch(_ request: DatabaseRequest, for member: SimulatedMember) {
        let span = Instant.Span(nanoseconds: Int64.random(in: 1_000_000...800_000_000, using: &random))
        let other = request.source.id
        let isReachable = !network.isBlocked(member.id, other) && !network.isBlocked(other, member.id)
        let view = isReachable ? runningMember(other)?.published?.view : nil
        let life = member.life
        schedule(after: span) { [unowned self, unowned member] in
            guard member.life == life, let process = member.process else { return }
            var result = Result<ArrivedDatabase, RepairProblem>.failure(RepairProblem(reason: "m\(other) does not answer"))
            if let view {
                do { result = .success(try member.disk.failingReads { try store(view, process.opening.replacement) }) } catch {
                    // The disk that has failed may be the other member's.
                    if member.crashOnDiskFault != nil, member.disk.injectedFailures > process.injectedFailuresAtStart {
                        return try died(member, "\(error)", failures: process.injectedFailuresAtStart)
                    }
                    result = .failure(RepairProblem(reason: "\(error)"))
                }
            }
            process.inbox.reports.append(.database(request.number, result))
            scheduleTurn(member, at: now)
        }
    }

    func store(_ view: ReadView, _ files: PageFileReplacement) throws -> ArrivedDatabase {
        let pages = view.snapshotPages(chunkSize: 64 << 10)
        counts.databasesReceived += 1
        return try files.receive(number: UInt64(counts.databasesReceived)) { _ in try pages.next() }
    }

    /// Asks every other member which release it runs; those that cannot be reached do not answer.
    func askVersions(_ question: UInt64, for member: SimulatedMember) {
        guard let process = member.process else { return }
        if options.bug == .implementationsAskedOnce, question > 1 { return }
        var versions: [MemberID: PeerVersions] = [:]
        for other in process.published.status.membership.members where other.id != member.id {
            let isReachable = !network.isBlocked(member.id, other.id) && !network.isBlocked(other.id, member.id)
            let running = members.first { $0.id == other.id && $0.isRunning && $0.pausedUntil <= now }
            guard isReachable, running != nil else { continue }
            let isStopping = running?.published?.status.isLeaving == true
            versions[other.id] = PeerVersions(
                server: options.settings(other.id).behavesAs, cluster: nil, isQuorate: !isStopping, isStopping: isStopping)
            versions[other.id]?.claimsLockKeys = running?.process?.member.settings.claimsLockKeys == true
        }
        let span = Instant.Span(nanoseconds: Int64.random(in: 1_000_000...20_000_000, using: &random))
        report(.versions(question: question, versions), to: member.id, after: span)
    }
}
