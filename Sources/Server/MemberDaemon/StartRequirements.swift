import Authentication
import ClusterIdentity
import Configuration
import Daemon
import LinuxHost
import Member
import TLS
import Telemetry

/// What a start loads and validates before it opens a socket or the data. The check before a restart loads the same.
struct StartRequirements {
    struct LoadError: Error, CustomStringConvertible {
        let message: String
        let reason: String
        var exitCode: Int32 = ExitCode.configuration

        var description: String { "\(message): \(reason)" }
    }

    let tls: MemberTLS
    let tokens: TokenKeeper
    let listeners: ListenerPlan
    let pod: PodShell?

    init(_ configuration: MemberConfiguration, _ inherited: InheritedSockets, _ log: Log) throws(LoadError) {
        do {
            try PrivateTmp().requireDurable(configuration.dataPaths)
            try configuration.requireManagedCertificates()
            pod = try PodShell(configuration, log)
        } catch { throw LoadError(message: "cannot start", reason: "\(error)") }
        do { tls = try MemberTLS(configuration, log) } catch {
            throw LoadError(
                message: "cannot use the certificates", reason: "\(error)",
                exitCode: ExitCode.after(error, managed: configuration.pkiDirectory))
        }
        do { tokens = try Self.tokenKeeper(configuration, log) } catch {
            throw LoadError(
                message: "cannot use the JWT keys", reason: "\(error)",
                exitCode: ExitCode.after(error, managed: configuration.pkiDirectory))
        }
        do { listeners = try MemberSockets.plan(configuration, inherited) } catch {
            throw LoadError(message: "cannot listen", reason: "\(error)", exitCode: ExitCode.cannotListen)
        }
        listeners.logWarnings(to: log)
        PrivateTmp().warn(of: configuration.dataPaths + configuration.outputFiles, log)
    }

    private static func tokenKeeper(_ configuration: MemberConfiguration, _ log: Log) throws(TLSError) -> TokenKeeper {
        var kind = configuration.authToken.isEmpty ? TokenKeeper.Kind.none : .simple
        if let options = configuration.webTokens, let algorithm = SignatureAlgorithm(rawValue: options.signMethod) {
            let options = WebTokens.Options(
                algorithm: algorithm, publicKeyFile: options.publicKeyFile, privateKeyFile: options.privateKeyFile,
                lifetime: options.lifetime.components.seconds)
            kind = .web(
                try WebTokens(options) { log.warn("cannot use the new JWT keys", ["error": .string($0)]) })
        }
        // etcd takes 0 for its default.
        let seconds = configuration.authTokenSeconds == 0 ? 300 : configuration.authTokenSeconds
        return TokenKeeper(kind, lifetime: .seconds(Int64(clamping: seconds))) {
            SystemClock.wallSeconds()
        }
    }
}
