import Addresses
import Configuration
import Digests
import EtcdAPI
import EtcdClient
import Member
import TLS

/// Fetches another member's database for a repair, by the call that operators' snapshots come from: members of etcd answer it too.
struct DatabaseFetch {
    let request: DatabaseRequest
    let configuration: MemberConfiguration
    let clusterID: UInt64
    let files: PageFileReplacement

    private static let digestSize = 32
    /// Who sends nothing for so long is given up.
    private static let patience = Duration.seconds(60)

    func run() throws(RepairProblem) -> ArrivedDatabase {
        let client = ClusterClient(try settings())
        defer { client.close() }
        do {
            let header = try client.ask(StatusRequest()).header
            guard header?.clusterId == clusterID, header?.memberId == request.source.id else {
                throw RepairProblem(reason: "the member at \(client.endpoints[0]) is not \(request.source.name)")
            }
            let stream = try client.stream(.maintenanceSnapshot, at: client.endpoints[0], timeout: nil)
            defer { stream.cancel() }
            stream.send(SnapshotRequest())
            stream.finishSending()
            return try store(stream)
        } catch let problem as RepairProblem { throw problem } catch {
            throw RepairProblem(reason: "cannot fetch data from \(request.source.name): \(error)\(advice(on: error))")
        }
    }

    /// The operator's certificate lets the operator in, and not this member, which shows its own.
    private func advice(on error: any Error) -> String {
        guard request.token.isEmpty, let failure = error as? ClientFailure else { return "" }
        let refusals = [EtcdError.userEmpty, .userNotFound, .permissionDenied]
        return refusals.contains { failure.isRefusal($0) } ? ". Authenticate with --user root:PASSWORD" : ""
    }

    /// As clients of this host have to be let in by a member, so is this one by the others.
    private func settings() throws(RepairProblem) -> ClientSettings {
        let endpoints = request.source.clientURLs.compactMap { try? EndpointAddress(parsing: $0) }
        guard let first = endpoints.first else {
            throw RepairProblem(reason: "\(request.source.name) has published no client URL")
        }
        var settings = ClientSettings(first, endpoints.dropFirst())
        let files = configuration.clientSecurity
        settings.security.trustedAuthorityFile = files.trustedAuthorityFile
        settings.security.certificateFile =
            files.clientCertificateFile.isEmpty ? files.certificateFile : files.clientCertificateFile
        settings.security.keyFile = files.clientKeyFile.isEmpty ? files.keyFile : files.clientKeyFile
        settings.security.skipsVerification = files.isAutomatic
        settings.token = request.token
        return settings
    }

    /// Stores the stream without the SHA-256 digest that ends it.
    private func store(_ stream: MessageStream) throws -> ArrivedDatabase {
        var hash = SHA256()
        // The last bytes, which may be the digest.
        var tail: [UInt8] = []
        var isComplete: Bool = false
        return try files.receive(number: request.number) { _ in
            if isComplete { return nil }
            let batch = stream.next(within: Self.patience)
            for message in batch.messages { tail += try SnapshotResponse(decoding: message).blob }
            let chunk: [UInt8] = tail.dropLast(Self.digestSize)
            tail.removeFirst(chunk.count)
            chunk.withUnsafeBytes { hash.update($0) }
            guard let end = batch.end else {
                if batch.messages.isEmpty { throw RepairProblem(reason: "\(request.source.name) stopped sending") }
                return chunk
            }
            if let failure = stream.failure(end) { throw failure }
            guard hash.finish() == tail else {
                throw RepairProblem(reason: "SHA-256 mismatch in the data received from \(request.source.name)")
            }
            isComplete = true
            return chunk
        }
    }
}
