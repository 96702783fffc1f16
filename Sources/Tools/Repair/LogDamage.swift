import DataFiles
import EtcdAPI
import Host
import LinuxHost
import Member
import OfflineMember
import Records
import WAL

/// Decides whether a stopped member has lost part of its log, from a dry run of the member's own start.
enum LogDamage {
    /// Why the member cannot start on its log. nil if it starts, or fails for a reason that a new page file or the operator can fix.
    static func find(in directory: DataDirectory) -> String? {
        DaemonThread.run("check", stack: stackForLog) { find(in: directory, on: LinuxDisk()) }
    }

    static func canStart(_ directory: DataDirectory) -> Bool {
        DaemonThread.run("check", stack: stackForLog) { startFailure(directory, LinuxDisk()) == nil }
    }

    private static func find(in directory: DataDirectory, on disk: any Disk) -> String? {
        guard (try? WriteAheadLog.exists(disk, directory.walPath)) == true, let failure = startFailure(directory, disk) else {
            return nil
        }
        return failure.isLogDamage ? failure.description : hiddenDamage(directory, disk)
    }

    /// The start opens the page file first, so its failure may hide a damaged log.
    private static func hiddenDamage(_ directory: DataDirectory, _ disk: any Disk) -> String? {
        do throws(MemberFailure) {
            _ = try SoundLog(directory, on: RehearsalDisk(on: disk))
            return nil
        } catch {
            return error.isLogDamage ? error.description : nil
        }
    }

    private static func startFailure(_ directory: DataDirectory, _ disk: any Disk) -> MemberFailure? {
        do throws(MemberFailure) {
            _ = try Member(try DirectoryCheck.dryRun(directory, on: disk).open(), now: Instant(nanoseconds: 0))
            return nil
        } catch {
            return error
        }
    }
}
