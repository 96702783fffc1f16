import Bytes
import Enrolment
import Formation
import Glibc
import HTTP
import NIOCore
import Synchronization
import TLS

/// Serves a waiting host's report on its client port, where its member will later serve its own.
final class ReportListener {
    private final class Latest: Sendable { let report = Mutex<HostReport?>(nil) }

    private let latest = Latest()
    private var server: TemporaryServer?

    /// Begins to listen, or replaces the report.
    func serve(_ report: HostReport, _ client: PeerClient, host: String, port: UInt16) throws {
        latest.report.withLock { $0 = report }
        guard server == nil else { return }
        let files: TLSClientSettings = client.credentials
        var settings = TLSServerSettings(certificateFile: files.certificateFile, keyFile: files.keyFile)
        settings.trustedAuthorityFile = files.certificateFile
        var (options, rules) = (ListenOptions(), TLSListenerRules())
        rules.enrolmentEvent = { RestrictedConnectionEvent(identity: $0, maximumBodyBytes: 4 << 10) }
        options.transportSecurity = { [context = try TLSServerContext(settings), rules] in
            try $0.pipeline.syncOperations.addHandler(context.makeHandler(rules))
        }
        server = try TemporaryServer(host: HostAddress.listening(for: host), port: port, options) {
            [latest, secret = client.secret] exchange in
            let (status, body): (Int, JSON) = Self.response(to: exchange, latest.report.withLock { $0 }, secret)
            exchange.respond(status: status, body: body.bytes())
        }
    }

    func close() { server.take()?.close() }

    /// Gives the other hosts time to find the same reason to stop. They would otherwise wait until their timeout.
    func linger(_ client: PeerClient) {
        guard server != nil else { return }
        latest.report.withLock { $0?.isStopping = true }
        try? Progress.retry(seconds: 15, reports: false) {
            let survey: PeerSurvey = try client.survey()
            if survey.reports.contains(where: { $0?.volume.unusedID != nil && $0?.isStopping == false }) {
                throw EnrolmentError("another host is still waiting", .busy)
            }
            // A host with another secret sends no report.
            if survey.refusal != nil { sleep(2) }
        }
    }

    private static func response(to exchange: HTTPExchange, _ report: HostReport?, _ secret: JoinSecret) -> (Int, JSON) {
        let request: HTTPRequest = exchange.request
        guard let report, let peer = exchange.connection.identity as? EnrolmentPeer,
            request.path == EnrolmentRoute.secret.rawValue,
            let body = try? JSON(parsing: request.body), body["request"]?.object == nil
        else { return (503, .strings(["error": "that host has no member yet"])) }
        let proof: String? = request.fields.first { $0.name == EnrolmentClient.proofField }?.value
        do {
            return (200, try SecretExchange(body, proof: proof, binding: peer.channelBinding).response(report, by: secret))
        } catch {
            return (403, .strings(["error": error.description]))
        }
    }
}
