import Backup
import ClusterAccess
import CommandLine
import Utl

/// `ETCDCTL_API=2 etcdctl backup`, which kubespray runs on a live member before each restart.
extension ControlCommand {
    static var v2Commands: [Command] {
        guard ArgumentBytes.variable("ETCDCTL_API") == "2", let backup = UtilityCommand.table.command(leading: ["backup"]) else {
            return []
        }
        return [Command(backup.name, backup.summary, backup.flags, globalFlags: ControlOptions.flags, run: backUp)]
    }

    private static func backUp(_ call: CommandCall) throws(CommandFailure) -> Int32 {
        let run = try Invocation(call.words(exitCode: 1), isEtcdctl: true)
        var arguments: [String] = withoutClusterFlags(call.arguments)
        if run.words.truth("with-v3") != false, let copy = RunningMemberCopy(run) {
            guard let problem = try copy.write() else { return 0 }
            guard !run.isOn("with-v3") else { throw CommandFailure(problem) }
            // etcd copies no v3 keys without that flag, so scripts expect success, and save a snapshot as well.
            run.warn("the backup has no v3 keys, because " + problem)
            arguments.insert("--with-v3=false", at: 0)
        }
        return UtilityCommand.run(call.command.path + arguments, program: call.table.program)
    }
}
