import Addresses
import Bytes
import Glibc
import HTTP
import LinuxHost
import NIOCore
import PeerTransport
import Pods
import TLS

/// Sends a pod's ``RecordCall`` to the Kubernetes API or to the backup service.
struct RecordClient: Sendable {
    private let server: EndpointAddress
    private let peerURL: String

    /// nil outside Kubernetes. The kubelet sets these variables in every container.
    init?(peerURL: String) {
        guard let host = getenv("KUBERNETES_SERVICE_HOST").map({ String(cString: $0) }) else { return nil }
        let port: UInt16? = getenv("KUBERNETES_SERVICE_PORT").flatMap { UInt16(String(cString: $0)) }
        (server, self.peerURL) = (EndpointAddress(scheme: .https, host: host, port: port ?? 443), peerURL)
    }

    /// Blocks while it reads the token and the CA, which Kubernetes rotates. The future does not fail.
    func send(_ call: RecordCall, _ settings: BootstrapSettings, on loop: any EventLoop) -> EventLoopFuture<RecordCall.Outcome> {
        do {
            var (client, request): (PeerHTTPClient, PeerRequest) = try prepare(call, settings, on: loop)
            request.maximumBodyBytes = 2 << 20
            return client.request(request).always { [client] _ in client.close() }.map { Self.outcome(of: call, $0) }
                .recover { .failed("no response from \(call == .readBackups ? "the backup service" : "\(server)"): \($0)") }
        } catch { return loop.makeSucceededFuture(.failed("\(error)")) }
    }

    private func prepare(_ call: RecordCall, _ settings: BootstrapSettings, on loop: any EventLoop) throws
        -> (PeerHTTPClient, PeerRequest)
    {
        guard call != .readBackups else {
            return (PeerHTTPClient(eventLoop: loop), PeerRequest("GET", url: "\(settings.backups ?? "")/installation?\(peerURL)"))
        }
        var security: TLSClientSettings = TLSClientSettings()
        (security.trustedAuthorityFile, security.applicationProtocols) = (settings.directory + "/ca.crt", [])
        let context: TLSClientContext = try TLSClientContext(security)
        let client: PeerHTTPClient = PeerHTTPClient(eventLoop: loop, dialTimeout: .seconds(5)) { channel, name in
            try channel.pipeline.syncOperations.addHandler(context.makeHandler(host: name))
        }
        let token: String = try TextLines.lines(SmallFile.contents(settings.directory + "/token", waits: false)).joined()
        var request: PeerRequest = PeerRequest(
            "GET", url: "\(server)/api/v1/namespaces/\(settings.namespace)/configmaps/\(settings.record ?? "")",
            fields: [HTTPField("authorization", "Bearer " + token)], timeout: .seconds(15))
        guard case .write(let record) = call else { return (client, request) }
        // Server-side apply names the object in its URL, so a Role can limit even its creation to that name.
        request.method = "PATCH"
        request.url += "?fieldManager=quorate&force=true"
        request.fields.append(HTTPField("content-type", "application/apply-patch+yaml"))
        let metadata: JSON = .strings(["name": settings.record, "resourceVersion": record.version].compactMapValues(\.self))
        request.body = JSON.fields([
            "apiVersion": .string("v1"), "kind": .string("ConfigMap"), "metadata": metadata, "data": .strings(record.data),
        ]).bytes()
        return (client, request)
    }

    /// Only an explicit response proves that there is no record. A 404 alone may come from a proxy.
    private static func outcome(of call: RecordCall, _ response: HTTPResponse) -> RecordCall.Outcome {
        let json: JSON? = try? JSON(parsing: response.body)
        if call == .readBackups, response.status == 200, let data = json?.strings, let cluster = data["cluster"] {
            return cluster.isEmpty ? .absent : .found(InstallationRecord(data))
        }
        if call == .read, response.status == 404, json?["reason"]?.string == "NotFound" { return .absent }
        if (200...201).contains(response.status), let version = json?["metadata"]?["resourceVersion"]?.string {
            return .found(InstallationRecord(json?["data"]?.strings ?? [:], version: version))
        }
        let message: String = json?["message"]?.string ?? String(decoding: response.body, as: UTF8.self)
        return .failed("HTTP \(response.status): " + TextLines.lines(String(message.prefix(500))).joined())
    }
}
