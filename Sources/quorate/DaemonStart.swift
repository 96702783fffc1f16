import Configuration
import Daemon
import Glibc
import LinuxHost
import MemberDaemon
import ProxyDaemon
import Telemetry

/// Reads a daemon's configuration and runs the daemon. Each function returns the exit code.
///
/// This file does not import CommandLine, whose `print` would replace Swift's.
enum DaemonStart {
    private typealias Reading<Settings: Sendable> = @Sendable () throws(ConfigurationError) -> DaemonRequest<Settings>

    private static let build = BuildVersion(version: Program.version, revision: "")

    static func member(_ arguments: [String]) -> Int32 {
        let read: Reading<MemberConfiguration> = { () throws(ConfigurationError) in
            try readMemberConfiguration(.system(arguments: arguments), version: build)
        }
        return start(read) { (configuration, notices) throws(ConfigurationError) in
            let isProxy = try configuration.startsProxy { access(configuration.dataDirectory + "/" + $0, F_OK) == 0 }
            guard isProxy else { return try runMember(configuration, notices, read) }
            return runProxy { () throws(ConfigurationError) in
                switch try read() {
                case .print(let text): return .print(text)
                case .run(let member, let notices):
                    let (proxy, more) = try member.asProxy()
                    return .run(proxy, notices: notices + more)
                }
            }
        }
    }

    static func proxy(_ arguments: [String]) -> Int32 {
        runProxy(unit: UnitEnvironment()) { () throws(ConfigurationError) in
            try readProxyConfiguration(.system(arguments: arguments), version: build)
        }
    }

    /// One of etcd's own proxies, by its command line.
    static func proxy(_ command: EtcdProxyCommand, _ arguments: [String]) -> Int32 {
        runProxy { () throws(ConfigurationError) in try readEtcdProxyCommand(command, arguments, version: build) }
    }

    private static func start<Settings: Sendable>(
        _ read: Reading<Settings>, run: (Settings, [ConfigurationNotice]) throws(ConfigurationError) -> Int32
    ) -> Int32 {
        do throws(ConfigurationError) {
            switch try read() {
            case .print(let text):
                print(text, terminator: "")
                return 0
            case .run(let settings, let notices): return try run(settings, notices)
            }
        } catch {
            printError(error.message.hasSuffix("\n") ? error.message : error.message + "\n")
            sayFailure(error.message, error.exitCode)
            return error.exitCode
        }
    }

    private static func runProxy(unit: UnitEnvironment? = nil, _ read: @escaping Reading<ProxyConfiguration>) -> Int32 {
        let waiting: WaitingClients = WaitingClients()
        let code: Int32 = start(read) { (configuration, notices) throws(ConfigurationError) in
            let (sockets, log) = try open(ProxyDaemon.socketNames, configuration.logging, nil, notices)
            let daemon = ProxyDaemon(configuration, version: build, log: log, inheritedSockets: sockets) {
                try unit?.nextInputs.flatMap(ProxyConfiguration.read)
            } rereadConfiguration: {
                () throws(ConfigurationError) in
                guard case .run(let fresh, _) = try read() else { return configuration }
                return fresh
            }
            return daemon.run()
        }
        // After other failures, the unit restarts the proxy at its own pace.
        if [ExitCode.configuration, 2].contains(code) { waiting.turnAway() }
        return code
    }

    /// What a daemon is handed before it starts.
    private static func open(
        _ socketNames: [String], _ logging: LoggingSettings, _ rotation: LogFileRotation?, _ notices: [ConfigurationNotice]
    ) throws(ConfigurationError) -> (InheritedSockets, Log) {
        do {
            // First, as it changes the environment, which must not happen once there are threads.
            let sockets = try InheritedSockets.take(names: socketNames)
            CrashReport(logging, version: Program.version).install()
            let log = try Log(LogOptions(logging, rotation))
            ThreadLimit.report { reason in
                log.fatal("out of threads", ["error": .string(reason)])
                NotifySocket.send(ServiceFailure(reason, exitCode: ThreadLimit.exitCode, errno: EAGAIN).message)
                log.flush()
            }
            for notice in notices { log.note(notice) }
            return (sockets, log)
        } catch {
            throw ConfigurationError("\(error)", exitCode: ExitCode.after(outputs: logging.files))
        }
    }

    /// To systemd, which shows it in `systemctl status`.
    private static func sayFailure(_ reason: String, _ code: Int32) {
        NotifySocket.send(ServiceFailure(reason, exitCode: code, errno: ExitCode.errno(for: code)).message)
    }

    private static func runMember(
        _ configuration: MemberConfiguration, _ notices: [ConfigurationNotice], _ read: @escaping Reading<MemberConfiguration>
    ) throws(ConfigurationError) -> Int32 {
        let repairRequest = RepairRequest.take()
        let (sockets, log) = try open(
            MemberDaemon.socketNames, configuration.logging, configuration.logRotation.map { LogFileRotation($0) }, notices)
        let complete: MemberConfiguration
        do throws(ConfigurationError) { complete = try ClusterLookup.completing(configuration, log) } catch {
            log.fatal("discovery failed", ["error": .string(error.message)])
            sayFailure(error.message, error.exitCode)
            log.flush()
            return error.exitCode
        }
        let daemon = MemberDaemon(
            complete, version: build, log: log, inheritedSockets: sockets, repairRequest: repairRequest,
            restartMethod: .ofThisProcess
        ) {
            () throws(ConfigurationError) in
            guard case .run(let fresh, _) = try read() else { return complete }
            return fresh
        }
        return daemon.run()
    }

    private static func printError(_ text: String) {
        var text = text.visible
        text.withUTF8 { _ = write(2, $0.baseAddress, $0.count) }
    }
}

extension LogOptions {
    init(_ logging: LoggingSettings, _ rotation: LogFileRotation?) {
        self.init(
            level: LogLevel(name: logging.level) ?? .info, format: LogFormat(rawValue: logging.format) ?? .json,
            outputs: logging.outputs, rotation: rotation, journal: JournalDestination(identifier: "quorate"))
        onThreadStart = { SignalStack.prepare() }
    }
}

extension LogFileRotation {
    init(_ rotation: LogRotation) {
        self.init(
            // More than any disk holds is as good as no limit.
            maximumBytes: UInt64(min(max(0, rotation.maxSizeMegabytes), 1 << 40)) << 20, maximumBackups: rotation.maxBackups,
            maximumAgeDays: rotation.maxAgeDays, compresses: rotation.compress, usesLocalTime: rotation.localTime)
    }
}

extension CrashReport {
    init(_ logging: LoggingSettings, version: String) {
        self.init(
            form: logging.format == LogFormat.console.rawValue ? .console : .json, program: "quorate", version: version,
            files: logging.files,
            goesToStandardOutput: logging.outputs.contains("stdout"), goesToJournal: logging.outputs.contains("systemd/journal"))
    }
}

extension Log {
    func note(_ notice: ConfigurationNotice) {
        let fields = notice.fields.map { "\($0.name)=\($0.value)" }.joined(separator: " ")
        switch notice.level {
        case .info: info(notice.message, fields.isEmpty ? [:] : ["fields": .string(fields)])
        case .warning: warn(notice.message, fields.isEmpty ? [:] : ["fields": .string(fields)])
        }
    }
}
