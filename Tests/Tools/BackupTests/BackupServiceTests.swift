import Host
import Testing

@testable import Backup

/// What the service of backups decides, told the time by the tests.
@Suite struct BackupServiceTests {
    private func full(_ time: Int64, users: String = "disabled 1") -> BackupManifest {
        BackupManifest(
            id: "\(time)", time: time, taken: time, cluster: "c", revision: time, plainBytes: 1, storedBytes: 1, sha256: "",
            release: "", authState: users)
    }

    private func course(_ newest: Int64?, delay: Int64 = 0) throws -> BackupCourse {
        BackupCourse(try BackupSchedule("0 */6 * * *"), delay: delay, newest: newest.map { full($0) })
    }

    private let hour: Int64 = 3_600

    // MARK: When

    private func expect(_ course: BackupCourse, dueAt time: Int64, _ reason: String, at place: SourceLocation = #_sourceLocation)
    {
        #expect(course.reasonForFull(at: time - 1) == nil, sourceLocation: place)
        #expect(course.reasonForFull(at: time) == reason, sourceLocation: place)
    }

    @Test func theFirstBackupComesAtOnceAndTheNextBySchedule() throws {
        var course = try course(nil)
        #expect(course.reasonForFull(at: 100) == "no backup exists yet")
        course.made(full(100))
        expect(course, dueAt: 6 * hour, "schedule")
    }

    @Test func hostsDoNotAllBeginAtOnce() throws {
        expect(try course(100, delay: 240), dueAt: 6 * hour + 240, "schedule")
        expect(BackupCourse(try BackupSchedule("* * * * *"), delay: 240, newest: full(100)), dueAt: 126, "schedule")
    }

    @Test func pausesGrowWhileABackupFails() throws {
        var course = try course(100)
        var now = 6 * hour
        for pause: Int64 in [30, 60, 120, 240, 480, 600, 600, 600] {
            course.failed(at: now)
            now += pause
            expect(course, dueAt: now, "schedule")
        }
        course.made(full(now))
        expect(course, dueAt: 12 * hour, "schedule")
    }

    @Test func lostChangesStartABackup() throws {
        var course = try course(100)
        course.lostChanges("they were compacted")
        #expect(course.reasonForFull(at: 200) == "they were compacted")
        course.failed(at: 200)
        expect(course, dueAt: 230, "they were compacted")
    }

    @Test func changedUsersStartOneAnHourAtMost() throws {
        var course = try course(100)
        course.sawUsers("disabled 1")
        expect(course, dueAt: 6 * hour, "schedule")
        course.sawUsers("disabled 2")
        expect(course, dueAt: 100 + hour, "users or roles have changed")
        course.made(full(100 + hour, users: "disabled 2"))
        course.sawUsers("disabled 2")
        expect(course, dueAt: 6 * hour, "schedule")
    }

    @Test func enablingAuthenticationStartsOneAtOnce() throws {
        var course = try course(100)
        course.sawUsers("enabled 1")
        #expect(course.reasonForFull(at: 101) == "authentication was enabled")
        course.made(full(101, users: "enabled 1"))
        course.sawUsers("enabled 2")
        expect(course, dueAt: 101 + hour, "users or roles have changed")
    }

    @Test func changesOfUsersAreRecordedOncePerBackup() {
        let (first, second) = (full(100), full(200, users: "disabled 3"))
        var history = AuthHistory(continuing: .init(revision: 1, time: 100), keepLog: 0)
        for (time, revision) in [(110, 1), (120, 2), (130, 3), (140, 3)] {
            history.saw("disabled \(revision)", at: Int64(time), newest: first)
        }
        // The service restarts, and misses a change meanwhile.
        let head = BackupTimeline.Head(revision: 1, time: 250, authChanges: history.changes)
        #expect(BackupTimeline.Head(head.json) == head)
        history = AuthHistory(continuing: head, keepLog: 0)
        history.saw("disabled 4", at: 300, newest: second)
        #expect(
            history.changes == [
                .init(after: 110, seen: 130, state: "disabled 3"), .init(after: 250, seen: 300, state: "disabled 4"),
            ])
        let warns = [(first, 109), (first, 115), (second, 249), (second, 260)].map { full, time in
            history.changes.contains { $0.isMissing(from: full, at: Int64(time)) }
        }
        #expect(warns == [false, true, false, true])
        history.saw("disabled 5", at: 100_000, newest: full(90_000))
        #expect(history.changes.count == 1)
    }

    @Test func changesThatComeLateHaveNoTime() {
        var progress = RecordingProgress(completeAt: 100)
        #expect(progress.uncertainty(at: 101) == nil && progress.uncertainty(at: 110) == 100)
        progress.interrupted()
        progress.saw(9, at: 101)
        progress.received(upTo: 8)
        #expect(progress.uncertainty(at: 101) == 100)
        progress.received(upTo: 9)
        #expect(progress.uncertainty(at: 102) == nil && progress.completeAt == 101)
        let stuck = [progress.isStuck(at: 500), progress.isStuck(at: 600)]
        #expect(stuck == [false, true])
    }

    // MARK: Who

    /// Hosts that look at one claim at times of their own; returns who worked at the end of each 30 seconds.
    private func run(
        _ hosts: inout [(name: String, duty: BackupDuty, isBesideFollower: Bool, isUp: Bool)], _ claim: inout BackupDuty.Claim?,
        rounds: Range<Int>
    ) -> [[String]] {
        rounds.map { round in
            var working: [String] = []
            for index in hosts.indices where hosts[index].isUp {
                let now = Duration.seconds(round * 30 + index)
                let decision = hosts[index].duty.decide(claim, isBesideFollower: hosts[index].isBesideFollower, at: now, time: 0)
                guard case .work(let next) = decision else { continue }
                claim = next
                working.append(hosts[index].name)
            }
            return working
        }
    }

    @Test func theLeadersHostWorksSoonWhenItIsAlone() {
        var duty = BackupDuty(host: "leader", at: .zero)
        let decisions = [.zero, BackupDuty.poll].map { duty.decide(nil, isBesideFollower: false, at: $0, time: 7) }
        #expect(decisions == [.unclaimed, .work(.init(host: "leader", count: 1, time: 7))])
    }

    /// The claim's time is that of a healthy host, of a dead one, of one whose clock is ahead, and of an earlier release.
    @Test(arguments: [(990, true), (500, false), (2_000, false), (nil, false)] as [(Int64?, Bool)])
    func anotherHostCountsOnlyWhileItRenews(written: Int64?, isFresh: Bool) {
        var duty = BackupDuty(host: "a", at: .zero)
        func decide(count: Int64, at second: Int64) -> BackupDuty.Decision {
            duty.decide(
                .init(host: "b", count: count, time: written), isBesideFollower: true, at: .seconds(second), time: 1_000 + second)
        }
        #expect(decide(count: 1, at: 0) == (isFresh ? .standBy : .overdue(host: "b")))
        #expect(decide(count: 2, at: 20) == .standBy)
        #expect(decide(count: 2, at: 60) == .standBy)
        #expect(decide(count: 2, at: 70) == .overdue(host: "b"))
        #expect(decide(count: 2, at: 120) == .work(.init(host: "a", count: 3, time: 1_120)))
    }

    @Test func aClaimThatCannotBeReplacedStopsNoHost() {
        var duty = BackupDuty(host: "a", at: .zero)
        let claim = BackupDuty.Claim(host: "b", count: 1, time: 0)
        let works = [0, 100, 130, 160].map { second in
            guard case .work = duty.decide(claim, isBesideFollower: true, at: .seconds(second), time: 0) else { return false }
            duty.couldNotReplace(claim)
            return true
        }
        #expect(works == [false, true, true, true])
    }

    @Test func aHostWithNothingRestorableGivesUpItsClaim() {
        var facts = BackupStanding.Facts()
        #expect(facts.mayHoldClaim)
        facts.problems[.full] = "no space"
        #expect(!facts.mayHoldClaim)
        facts.isRestorable = true
        #expect(facts.mayHoldClaim)
    }

    @Test func oneHostWorksAndAnotherTakesOver() {
        var hosts = ["leader", "b", "c"].map { name in
            (name: name, duty: BackupDuty(host: name, at: .zero), isBesideFollower: name != "leader", isUp: true)
        }
        var claim: BackupDuty.Claim?
        #expect(run(&hosts, &claim, rounds: 0..<20).allSatisfy { $0 == ["b"] })
        hosts[1].isUp = false
        let after = run(&hosts, &claim, rounds: 20..<40)
        #expect(after.prefix(2).allSatisfy(\.isEmpty) && after.suffix(15).allSatisfy { $0 == ["c"] })
        // Whoever comes back finds the other one at work.
        hosts[1].isUp = true
        #expect(run(&hosts, &claim, rounds: 40..<60).allSatisfy { $0 == ["c"] })
        // Of leaders' hosts one works too, when there is no other.
        hosts[1].isUp = false
        hosts[2].isUp = false
        #expect(run(&hosts, &claim, rounds: 60..<80).suffix(10).allSatisfy { $0 == ["leader"] })
    }
}
