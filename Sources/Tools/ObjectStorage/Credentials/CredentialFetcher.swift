import Bytes
import Glibc
import HTTP

/// Obtains credentials from their source. Its calls block.
struct CredentialFetcher: Sendable {
    let settings: ObjectStorageSettings

    /// Callers wait meanwhile, often with credentials that are still valid, so these services get less time than a bucket.
    private static let silence = Duration.seconds(10)
    private static let repetitions = 3

    func fetch(_ source: CredentialSource) throws(ObjectStorageProblem) -> IssuedCredentials {
        switch source {
        case .keys(let keys): return IssuedCredentials(credentials: keys)
        case .process(let words):
            let place = "credential_process \(words.first ?? "")"
            return try IssuedCredentials(json: try CredentialProcess.output(of: words), from: place, isVersioned: true)
        case .role(let role, let base):
            return try assume(role, ["Action": "AssumeRole"], as: try fetch(base).credentials)
        case .webIdentity(let role, let file):
            let token = try token(in: file, "web identity token")
            return try assume(role, ["Action": "AssumeRoleWithWebIdentity", "WebIdentityToken": token], as: nil)
        case .container(let setting, let address, let token): return try fromAgent(setting, address, token)
        case .instanceProfile(let address): return try fromMetadataService(address)
        }
    }

    /// Read each time, because the kubelet replaces it.
    private func token(in path: String, _ purpose: String) throws(ObjectStorageProblem) -> String {
        let place = "\(purpose) \(path)"
        guard let bytes = try settings.readFile(path) else { throw ObjectStorageProblem(.file, place, "no such file") }
        let token = String(decoding: bytes, as: UTF8.self).filter { !$0.isNewline }
        guard !token.isEmpty else { throw ObjectStorageProblem(.file, place, "the file is empty") }
        return TextLines.trimmed(token)
    }

    private func client(_ route: ServiceRoute, _ place: String) throws(ObjectStorageProblem) -> ServiceClient {
        var waits = settings.waits
        (waits.silence, waits.repetitions) = (min(waits.silence, Self.silence), min(waits.repetitions, Self.repetitions))
        return try ServiceClient(
            ServiceSettings(
                route: route, signingName: "sts", place: { _ in place }, trustedAuthorityFile: settings.trustedAuthorityFile,
                waits: waits, stillTrying: settings.stillTrying))
    }

    private func assume(_ role: CredentialSource.Role, _ action: [String: String], as caller: StorageCredentials?)
        throws(ObjectStorageProblem) -> IssuedCredentials
    {
        var form = action
        form["Version"] = "2011-06-15"
        form["RoleArn"] = role.arn
        form["RoleSessionName"] = role.sessionName ?? "quorate-\(time(nil))"
        form["ExternalId"] = role.externalID
        form["DurationSeconds"] = role.seconds.map { "\($0)" }
        let route = try settings.profile.routeToSTS()
        let place = "assuming role \(role.arn) at \(route.address.origin)"
        let sts = try client(route, place)
        defer { sts.close() }
        let request = StorageRequest(
            "POST", fields: [HTTPField("content-type", "application/x-www-form-urlencoded; charset=utf-8")],
            body: Array(PercentEncoding.encode(form).utf8))
        return try IssuedCredentials(xml: try sts.begin(request, as: caller).wait().body, from: place)
    }

    // Neither of these goes through a proxy, which would see the credentials.

    private func fromAgent(_ setting: String, _ address: ServiceAddress, _ token: CredentialSource.AgentToken?)
        throws(ObjectStorageProblem) -> IssuedCredentials
    {
        let place = "\(setting) at \(address.origin)"
        var fields = [HTTPField("accept", "application/json")]
        switch token {
        case .text(let text): fields.append(HTTPField("authorization", text))
        case .file(let path): fields.append(HTTPField("authorization", try self.token(in: path, "container authorization token")))
        case nil: break
        }
        guard HTTP1ClientRequest("GET", "/", fields: fields).isValid else {
            throw ObjectStorageProblem(.settings, place, "the authorization token contains control characters")
        }
        let agent = try client(ServiceRoute(address: address), place)
        defer { agent.close() }
        return try IssuedCredentials(
            json: try agent.begin(StorageRequest("GET", fields: fields), as: nil).wait().body, from: place)
    }

    /// Version 2 of the protocol: a session token, the role's name, and its credentials.
    private func fromMetadataService(_ address: ServiceAddress) throws(ObjectStorageProblem) -> IssuedCredentials {
        let place = "the instance profile at \(address.origin)"
        let service = try client(ServiceRoute(address: address), place)
        defer { service.close() }
        func word(_ request: StorageRequest, _ meaning: String) throws(ObjectStorageProblem) -> String {
            let text = String(decoding: try service.begin(request, as: nil).wait().body, as: UTF8.self)
            guard let word = text.split(whereSeparator: \.isWhitespace).first.map(String.init), word.isVisibleASCII else {
                throw ObjectStorageProblem(.malformed, place, "the service returned no \(meaning)")
            }
            return word
        }
        let lifetime = HTTPField("x-aws-ec2-metadata-token-ttl-seconds", "300")
        let token = try word(StorageRequest("PUT", "latest/api/token", fields: [lifetime], body: []), "session token")
        let (path, fields) = ("latest/meta-data/iam/security-credentials/", [HTTPField("x-aws-ec2-metadata-token", token)])
        let role: String
        do throws(ObjectStorageProblem) { role = try word(StorageRequest("GET", path, fields: fields), "role") } catch {
            throw error.kind == .notFound ? ObjectStorageProblem(.denied, place, "the instance has no IAM role") : error
        }
        let response = try service.begin(StorageRequest("GET", path + role, fields: fields), as: nil).wait()
        return try IssuedCredentials(json: response.body, from: place)
    }
}
