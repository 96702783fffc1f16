import Addresses
import Backup
import Bytes
import ClusterIdentity
import Configuration
import Enrolment
import HTTP
import LocalHost
import MemberAccess
import TLS

/// What `quorate status` says about a daemon's configuration.
enum SettingsStatus {
    /// A changed setting may name another socket than the running daemon has. The place then becomes the socket that responds.
    static func warnings(locating place: inout StatusCommand.Place) -> [String] {
        guard let member = place.member else {
            let pending: PendingSettings? = pending(locating: &place)
            return place.fileWarning.map { [$0] } ?? pending?.warnings ?? []
        }
        if let warning = place.fileWarning { return [warning] }
        var pending: PendingSettings? = MemberClient(dataDirectory: place.unit == nil ? member.dataDirectory : nil)
            .pendingSettings()
        if pending == nil, let usual = place.directory.map({ $0 + "/member" }),
            !PrivateFile.exists(member.dataDirectory + "/member")
        {
            pending = MemberClient(dataDirectory: usual).pendingSettings()
        }
        return (pending?.warnings ?? []) + revocationWarnings(member)
    }

    /// Of a proxy or a backup service.
    private static func pending(locating place: inout StatusCommand.Place) -> PendingSettings? {
        guard place.address.scheme == .unix else { return nil }
        let usual: String? =
            place.spool == nil
            ? ProxyConfiguration.statusSocket(in: (place.directory ?? "/var/lib/quorate") + "/proxy")
            : BackupQueries.fixedSocket(configuredIn: place.directory.map { $0 + "/backup.yaml" } ?? BackupFile.usualPath)
        if let pending = pending(at: place.address) { return pending }
        guard place.unit != nil || place.directory != nil,
            let address = usual.map({ EndpointAddress(scheme: .unix, socketPath: $0) }),
            address != place.address, let pending = pending(at: address)
        else { return nil }
        place.address = address
        return pending
    }

    private static func pending(at socket: EndpointAddress) -> PendingSettings? {
        try? PendingSettings(JSON(parsing: LocalPages().get(socket, PendingSettings.path, TLSClientSettings()).get().body))
    }

    private static func revocationWarnings(_ member: MemberConfiguration) -> [String] {
        do { try member.requireManagedCertificates() } catch { return ["WARNING: invalid configuration: " + error.message] }
        guard !member.pkiDirectory.isEmpty, (try? PKIDirectory(member.pkiDirectory).revocations())?.names.isEmpty == false,
            let url = member.clientURLsWithoutCertificates.first
        else { return [] }
        return ["WARNING: \(url) requires no certificate, so revoked clients can use it"]
    }
}
