import Addresses
import Bytes
import CommandLine
import Configuration
import DataFiles
import Enrolment
import LinuxHost
import LocalHost
import Rebuild
import Records

/// How `quorate recover` and `quorate restore` reach this host's member, running or not, and the other members.
struct RebuildHost {
    let layout: HostLayout
    let configuration: MemberConfiguration
    let directory: DataDirectory
    let files: RebuildFiles
    private let socket: LocalMember
    private let pages: LocalPages = LocalPages()

    init(_ layout: HostLayout) throws {
        guard let configuration = try layout.member(), HostLayout.hasData(configuration.dataDirectory) else {
            throw CommandFailure(
                "this host has no member with data: run this on one that has, or start anew with quorate init --from-backup")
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
    }

    /// The member must be able to change the files too.
    func change<Value>(_ body: (RebuildFiles) throws -> Value) throws -> Value {
        try Self.retry(seconds: 60, reports: false) { try HostLayout.asOwner(of: directory.memberPath) { try body(files) } }
    }

    /// As ``Progress/retry(seconds:_:)``, for temporary errors of a rebuild.
    static func retry<Value>(seconds: Int64, reports: Bool = true, _ attempt: () throws -> Value) throws -> Value {
        try Progress.retry(seconds: seconds, reports: reports) {
            do { return try attempt() } catch let error as RebuildError {
                throw EnrolmentError(error.description, error.isTemporary ? .busy : .refused)
            }
        }
    }

    /// nil if the member is not running.
    func runningReport(after request: SuspendRequest? = nil) throws -> RebuildReport? {
        let outcome = try socket.exchange(RebuildReport.controlPath, request?.json ?? .object([]), timeoutSeconds: 30)
        guard case .response(let status, let json) = outcome else { return nil }
        switch RebuildResponse(status: status, body: json.bytes()) {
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
        let report: RebuildReport = try change { try $0.completing(stopped, after: request) }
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
                pages.begin($0, RebuildReport.suspendPath, security, body: (request?.json ?? .object([])).bytes())
            }
        }
        return pending.map { attempts in
            var result: RebuildResponse = .silent(reason: "it has no usable peer URL")
            for wait in attempts {
                switch wait() {
                case .success(let response): return RebuildResponse(status: response.status, body: response.body)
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

    func addLearner(_ member: MemberRecord) throws {
        guard
            case .response(let status, let json) = try socket.exchange(
                "/v1/learner", JSON(parsing: member.json), timeoutSeconds: 60)
        else { throw RebuildError("this host's member does not respond", isTemporary: true) }
        guard status == 200 else { throw RebuildError(json.text(of: "error"), isTemporary: status == 503) }
    }

    /// Starts the unit. A suspended process goes on by itself.
    /// - Returns: false if the operator has to start the member.
    func startMember() throws -> Bool {
        if layout.usesUnits {
            try HostUnits.run(["--quiet", "enable", "--now", "--no-block", HostUnits.member])
            return true
        }
        let own = MemberRecord(id: 0, peerURLs: configuration.initialAdvertisePeerURLs.map(\.description))
        guard case .silent? = query([(own, nil)]).first else { return true }
        print("Start the member:\n  quorate member --config-file \(layout.configurationFile(.member).shellQuoted)")
        return false
    }
}
