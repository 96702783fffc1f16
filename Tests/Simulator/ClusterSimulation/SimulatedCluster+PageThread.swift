import Host
import MVCC
import Member
import Simulation
import WAL

/// The thread that owns the page file: one job after the other, beside the member's turns.
extension SimulatedCluster {
    func add(_ job: MemberProcess.PageJob, _ member: SimulatedMember, _ process: MemberProcess) {
        if case .commit(let group) = job, options.bug == .indexBeforeData {
            try? SeededBug.commitIndexAlone(group, to: process.committer.file)
        }
        process.pageJobs.append(job)
        if process.pageJobs.count == 1 { schedulePageJob(member) }
    }

    private func schedulePageJob(_ member: SimulatedMember) {
        let span = Instant.Span(nanoseconds: Int64.random(in: 100_000...4_000_000, using: &random))
        let end = now + span + member.diskDelay + member.pageDelay
        queue.schedule(.pageJob(member, life: member.life), at: max(end, member.pausedUntil))
    }

    func doPageJob(_ member: SimulatedMember, _ life: Int) throws {
        guard member.life == life, let process = member.process, let job = process.pageJobs.first else { return }
        do {
            try member.disk.failingReads { try carryOut(job, process) }
        } catch {
            return try died(member, "page file: \(error)", failures: process.injectedFailuresAtStart, cause: .store("\(error)"))
        }
        process.pageJobs.removeFirst()
        if !process.pageJobs.isEmpty { schedulePageJob(member) }
        scheduleTurn(member, at: now)
    }

    /// Another thread allocates the log's next segment meanwhile.
    func prepare(_ segment: SegmentPreparation, for member: SimulatedMember) {
        let span = Instant.Span(nanoseconds: Int64.random(in: 100_000...20_000_000, using: &random))
        let life = member.life
        schedule(at: max(now + span + member.diskDelay, member.pausedUntil)) { [unowned self, unowned member] in
            guard member.life == life, let process = member.process else { return }
            let prepared = try? member.disk.failingReads { try segment.run() }
            if prepared == nil, member.crashOnDiskFault != nil {
                return try died(member, "no segment for the log", failures: process.injectedFailuresAtStart)
            }
            process.inbox.segments.append(prepared)
            scheduleTurn(member, at: now)
        }
    }

    func run(_ scrub: Scrub, for member: SimulatedMember) {
        schedule(after: .milliseconds(5)) { [unowned self, unowned member, life = member.life] in
            guard member.life == life, let process = member.process else { return }
            var scrub = scrub
            guard scrub.step(process.published.view, bytes: 8 << 10) else { return run(scrub, for: member) }
            if !member.wasDamaged, let damage = scrub.files.damage.first {
                throw Violation("false-alarm", "m\(member.id): \(damage)")
            }
            process.inbox.reports.append(.scrubbed(scrub))
            scheduleTurn(member, at: now)
        }
    }

    private func carryOut(_ job: MemberProcess.PageJob, _ process: MemberProcess) throws {
        switch job {
        case .commit(let group): try commit(group, process)
        case .install(let installation):
            let installed = try installation.carryOut(process.opening)
            process.committer = PageCommitter(installed.pageFile)
            process.inbox.installations.append(installed)
        }
    }

    private func commit(_ group: CommitGroup, _ process: MemberProcess) throws {
        let commit = try process.committer.commit(group)
        process.inbox.commits.append(commit)
        counts.commits += 1
    }
}
