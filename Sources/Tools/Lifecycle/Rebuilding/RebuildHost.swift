import Addresses
import Bytes
import ClusterIdentity
import CommandLine
import Configuration
import Daemon
import DataFiles
import Enrolment
import Glibc
import LinuxHost
import LocalHost
import MemberAccess
import Rebuild
import Records

/// How `quorate recover` and `quorate restore` reach this host's member, running or not, and the other members.
struct RebuildHost {
    let layout: HostLayout
    let configuration: MemberConfiguration
    let directory: DataDirectory
    let files: RebuildFiles
    private var storedRecord: ClusterRecord = ClusterRecord()
    private let socket: MemberClient

    init(_ layout: HostLayout) throws {
        guard let configuration = try layout.member(), HostLayout.hasData(configuration.dataDirectory) else {
            throw CommandFailure(
                "this host has no member with data: run this on one that has, or start anew with quorate init --from SOURCE")
        }
        guard !configuration.forceNewCluster else {
            throw CommandFailure("force-new-cluster is set, and would remove the other members at each start: unset it first")
        }
        try layout.lock()
        (self.layout, self.configuration, socket) = (layout, configuration, layout.socket(of: configuration))
        let wal: String = configuration.walDirectory
        directory = DataDirectory(
            try HostLayout.absolute(configuration.dataDirectory), walPath: wal.isEmpty ? nil : try HostLayout.absolute(wal))
        files = RebuildFiles(LinuxDisk(), directory)
        if let pki { storedRecord = pki.salvagedRecord() }
    }

    /// The new cluster could neither start nor be reached at an address that the host has lost.
    func requireAddress() throws {
        guard let lost = LostAddress(configuration) else { return }
        throw CommandFailure(
            "\(lost.host) is not an address of this host: run quorate move --address NEW-ADDRESS --force, and then this command again"
        )
    }

    var pki: PKIDirectory? { configuration.pkiDirectory.isEmpty ? nil : PKIDirectory(configuration.pkiDirectory) }

    /// A member without a `pki-dir` has no such file, but its data knows the predecessors.
    func record(_ own: RebuildReport) -> ClusterRecord {
        var record: ClusterRecord = storedRecord
        (record.cluster, record.member, record.members) = (own.cluster, own.member, own.members)
        record.origin = own.record?.merging(record.origin, in: own.cluster) ?? record.origin
        return record
    }

    /// Takes the revoked names from the backups' record, and whatever damaged files have lost.
    func catchUp(with stored: ClusterRecord?) throws {
        guard let pki else { return }
        var known: ClusterRecord = storedRecord
        if let stored { known.merge(stored) }
        // The member takes its predecessors from its data.
        known.origin = nil
        if try socket.send(.restore(known)) { return }
        try HostLayout.asOwner(of: pki.path) { try pki.repair(from: known) }
    }

    /// nil unless the member runs: the page file of a stopped one may lack the last changes.
    func access() throws -> AccessSummary? { try socket.access() }

    /// When the member last had contact with a leader, or else last wrote to its WAL. Its data is not newer than that.
    var lastUpdate: Int64? {
        let segment: String? = try? LinuxDisk().list(directory.walPath).filter { $0.hasSuffix(".wal") }.max()
        var status: stat = stat()
        let isFound: Bool = [pki?.contactFile, segment.map { directory.walPath + "/" + $0 }].contains {
            stat($0 ?? "", &status) == 0
        }
        return isFound ? Int64(status.st_mtim.tv_sec) : nil
    }

    /// nil if the member is not running.
    func runningReport(after request: SuspendRequest? = nil) throws -> RebuildReport? {
        switch try socket.rebuildReport(after: request) {
        case .report(let report): return report
        case .refused(let error):
            throw RebuildError("this host's member cannot take part: \(error)", isTemporary: error.isTemporary)
        case .silent: return nil
        }
    }

    func ownReport(after request: SuspendRequest? = nil) throws -> RebuildReport {
        if let report = try runningReport(after: request) { return report }
        let before: Suspension? = try files.suspension()
        let stopped = try RebuildReport(stopped: directory, on: RehearsalDisk(on: LinuxDisk()))
        let report: RebuildReport = try HostLayout.asOwner(of: directory.memberPath) {
            try files.completing(stopped, after: request)
        }
        // The log is final only if the suspension is older than its reading.
        guard request != nil || report.suspension == before else {
            throw RebuildError("this host's member is being suspended", isTemporary: true)
        }
        return report
    }

    func survey() throws -> RebuildSurvey { RebuildSurvey(own: try ownReport()) { query($0.map { ($0, nil) }) } }

    /// Queries all members at once, each at its first peer URL that responds.
    func query(_ requests: [(member: MemberRecord, request: SuspendRequest?)]) -> [RebuildResponse] {
        let security = HostMember.peerSecurity(configuration)
        let pending = requests.map { member, request in
            member.peerURLs.compactMap { try? EndpointAddress(parsing: $0) }.map {
                socket.beginSuspension(request, atPeer: $0, security)
            }
        }
        return pending.map { attempts in
            var result: RebuildResponse = .silent(reason: "it has no usable peer URL")
            for wait in attempts {
                switch wait() {
                case .success(let response): return response
                case .failure(let problem) where problem.isRejection:
                    // It may be serving, so it must not count as lost. Temporary, because a process that is exiting looks the same.
                    result = .refused(
                        RebuildError(
                            "its peer port accepts connections, but not this host's (\(problem.reason)): correct the certificates "
                                + "or the clocks, or stop the process that listens there", isTemporary: true))
                case .failure(let problem): if case .silent = result { result = .silent(reason: problem.reason) }
                }
            }
            return result
        }
    }

    func addLearner(_ member: MemberRecord) throws { try socket.addLearner(member) }

    /// Starts the unit. A suspended process goes on by itself.
    /// - Returns: false if the operator has to start the member.
    func startMember(wasRunning: Bool) throws -> Bool {
        if layout.usesUnits {
            try HostUnits.run(["--quiet", "enable", "--now", "--no-block", HostUnits.member])
            return true
        }
        let own = MemberRecord(id: 0, peerURLs: configuration.initialAdvertisePeerURLs.map(\.description))
        guard !wasRunning, case .silent? = query([(own, nil)]).first else { return true }
        print("Start the member:\n  quorate member --config-file \(layout.configurationFile(.member).shellQuoted)")
        return false
    }
}
