import Addresses
import Backup
import Bytes
import CommandLine
import Configuration
import HTTP
import LocalHost
import TLS

/// This host's backups and proxy. Each is null if the host has none.
struct HostServices: Sendable {
    private static let mostBackups: Int = 500

    private let backupLocation: String?
    private let proxyAddress: EndpointAddress?

    init(_ words: CommandWords) throws(CommandFailure) {
        backupLocation = words.values["backups"]
        if let location = backupLocation, !["s3://", "file:///", "/"].contains(where: { location.hasPrefix($0) }) {
            throw .usage("--backups \(location): expected file:///DIRECTORY or s3://BUCKET/PREFIX")
        }
        guard let text = words.values["proxy-url"] else {
            proxyAddress = HostUnits.proxyDirectory().map {
                EndpointAddress(scheme: .unix, socketPath: ProxyConfiguration.statusSocket(in: $0))
            }
            return
        }
        guard let address = try? EndpointAddress(parsing: text), !address.isSecure else {
            throw .usage("--proxy-url \(text): expected http://HOST:PORT or unix://PATH")
        }
        proxyAddress = address
    }

    func backups() throws(APIError) -> JSON {
        let overview: BackupOverview?
        do throws(CommandFailure) { overview = try BackupOverview(location: backupLocation) } catch {
            throw APIError(502, error.description)
        }
        guard let overview else { return .null }
        let spans = overview.spans.suffix(Self.mostBackups).map { span in
            JSON.fields([
                "id": .string(span.id), "name": .string(span.name), "cluster": .string(span.cluster),
                "clusterName": .string(span.clusterName),
                "bytes": .count(span.storedBytes), "verified": .bool(span.isVerified), "start": .count(span.start),
                "end": .count(span.end), "first": .count(span.revisions.lowerBound), "last": .count(span.revisions.upperBound),
                "missing": span.missing.map { .string("\($0.lowerBound) to \($0.upperBound)") },
            ])
        }
        return .fields([
            "location": .string(overview.location), "backups": .array(spans), "total": .count(overview.spans.count),
            "unreadable": .strings(Array(overview.unreadable.prefix(Self.mostBackups))),
        ])
    }

    func proxy() throws(APIError) -> JSON {
        guard let proxyAddress else { return .null }
        switch LocalPages().get(proxyAddress, "/proxy/endpoints", TLSClientSettings()) {
        case .failure(let problem): throw APIError(502, "cannot query \(proxyAddress): \(problem.reason)")
        case .success(let response):
            guard let document = try? JSON(parsing: response.text), document["endpoints"]?.array != nil else {
                throw APIError(502, "\(proxyAddress) is not a Quorate proxy (HTTP status \(response.status))")
            }
            return document
        }
    }
}
