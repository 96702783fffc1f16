import Bytes
import CommandLine
import EtcdAPI
import Glibc
import LinuxHost

/// Carries out what ``BackupDuty`` decides: the claim is a small file beside the backups.
final class BackupClaims {
    private let call: BackupCall
    private let collection: BackupCollection
    private let host: String
    private var duty: BackupDuty
    private let clock = ContinuousClock()
    private let start: ContinuousClock.Instant
    private var last: (decision: BackupDuty.Decision, until: ContinuousClock.Instant)?
    private let warn: (String) -> Void
    private var hasWarned = false

    private var source: BackupSource?

    private static let longest = 65_536

    init(_ call: BackupCall, _ collection: BackupCollection, warn: @escaping (String) -> Void) {
        self.warn = warn
        self.call = call
        self.collection = collection
        host = BackupOwner.host
        start = clock.now
        duty = BackupDuty(host: host, at: .zero)
    }

    /// Whether this host makes the backups. Asks the place once in a while only.
    func renew() throws(CommandFailure) -> BackupDuty.Decision {
        if let last, clock.now < last.until { return last.decision }
        // The last known addresses hold while the cluster does not respond.
        source =
            (try? BackupOwner(queriedBy: call)).map { BackupSource(members: $0.source.members, machine: $0.source.machine) }
            ?? source
        var fileName: String = "claim.json"
        var found: BackupDuty.Claim? = try read(fileName)
        if let source, found?.source?.placement(of: source) == .elsewhere {
            // Otherwise this cluster would stand by for its clone. Its hosts all derive the same name.
            let places: [String] = source.members.flatMap { $0.peerURLs + $0.clientURLs }.sorted() + [source.machine]
            fileName = "claim-\(FileDigest.text(Array(places.joined().utf8)).prefix(16)).json"
            found = try read(fileName)
        }
        let decision = duty.decide(found, isBesideFollower: isBesideFollower(), at: clock.now - start, time: Int64(time(nil)))
        var pause = BackupDuty.poll
        if case .work(let claim) = decision {
            if try !write(claim, to: fileName) { couldNotReplace(found, in: fileName) }
            pause = BackupDuty.renewal
        }
        last = (decision, clock.now + pause)
        return decision
    }

    private func couldNotReplace(_ claim: BackupDuty.Claim?, in fileName: String) {
        duty.couldNotReplace(claim)
        guard !hasWarned else { return }
        hasWarned = true
        warn(
            "\(collection.storage.place) does not allow \(fileName) to be overwritten: no host can stand by, so each makes its own backups"
        )
    }

    /// A leader has enough to do, unless there is nobody else.
    private func isBesideFollower() -> Bool {
        guard let status = try? call.run.ask(StatusRequest()), status.errors.isEmpty, !status.isLearner else { return false }
        if status.leader != status.header?.memberId { return true }
        return (try? call.run.ask(MemberListRequest()))?.members.count == 1
    }

    /// One that is corrupt or unreadable counts as none, and is replaced.
    private func read(_ fileName: String) throws(CommandFailure) -> BackupDuty.Claim? {
        var bytes: [UInt8] = []
        do throws(CommandFailure) {
            try collection.storage.read(fileName, of: collection.cluster) { piece in
                if bytes.count < Self.longest { bytes += piece.prefix(Self.longest) }
            }
        } catch {
            // Throws if the whole storage has failed.
            _ = try collection.storage.contains(fileName, of: collection.cluster)
            return nil
        }
        guard let json = try? JSON(parsing: bytes), let host = json["host"]?.string, let count = json["count"]?.int64 else {
            return nil
        }
        let time = json["time"]?.int64.flatMap { TimeText.range.contains($0) ? $0 : nil }
        return BackupDuty.Claim(host: host, count: count, time: time, source: json["source"].flatMap { BackupSource($0) })
    }

    /// False if the storage forbids overwriting the claim.
    private func write(_ claim: BackupDuty.Claim, to fileName: String) throws(CommandFailure) -> Bool {
        let json = JSON.object([
            .init("host", .string(claim.host)), .init("count", .whole(claim.count)), .init("time", .whole(claim.time ?? 0)),
            .init("source", source?.json ?? .null),
        ])
        return try collection.storage.replace(json.bytes(), as: fileName, of: collection.cluster)
    }
}
