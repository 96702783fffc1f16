import Bytes
import Daemon
import Glibc
import HTTP
import LinuxHost
import Member
import NIOCore
import Rebuild
import Records
import Synchronization
import Telemetry

/// What the ``Doorkeeper`` answers while the member is suspended.
final class SuspendedMember: Sendable {
    fileprivate let state: Mutex<(files: RebuildFiles, report: RebuildReport, explanation: String)?> = Mutex(nil)

    @Sendable func reason() -> String? { state.withLock { $0?.explanation } }

    /// This reads small files on the event loop, which has no other work yet.
    func respond(to request: HTTPRequest) -> String? {
        let suspends: Bool = request.method == "POST" && request.path == RebuildReport.suspendPath
        guard suspends || request.path == RebuildReport.peerPath else { return nil }
        return state.withLock { state in
            // The report describes the data only for as long as the member has been waiting.
            guard let (files, report, _) = state, let present = try? files.suspension(), present.state == .waiting,
                present.cluster == report.cluster
            else { return nil }
            let suspension: SuspendRequest? = suspends ? (try? JSON(parsing: request.body)).flatMap(SuspendRequest.init) : nil
            return RebuildResponse.json { () throws(RebuildError) in
                let result: RebuildReport = try files.completing(report, after: suspension)
                guard result.suspension?.state == .waiting else { throw RebuildError("it is starting", isTemporary: true) }
                return result
            }.text()
        }
    }
}

extension MemberDaemon {
    var rebuildFiles: RebuildFiles { RebuildFiles(LinuxDisk(), dataDirectory) }

    /// Returns nil once the member may open its data, or else its exit code.
    func waitWhileSuspended(_ network: PeerNetwork, _ doorkeeper: Doorkeeper) -> Int32? {
        defer { doorkeeper.suspended.state.withLock { $0 = nil } }
        var announced: String = ""
        while true {
            do throws(RebuildError) {
                guard let suspension = try rebuildFiles.suspension() else { return nil }
                switch suspension.state {
                case .superseded: return report(supersession: suspension)
                case .replacing:
                    let kept: String = rebuildFiles.kept(by: suspension.id).path
                    try rebuildFiles.finishReplacing()
                    log.warn("moved the old cluster's data aside, to start in the new cluster", ["path": .string(kept)])
                    continue
                case .waiting:
                    if announced != suspension.id { try announce(suspension, doorkeeper) }
                    announced = suspension.id
                    notifier.post(.progress(suspension.explanation))
                    if !suspension.isOwn, let report = try? network.rebuildReport(of: suspension.initiator).wait(),
                        suspension.following(report) != suspension
                    {
                        try rebuildFiles.change(from: suspension.id, to: suspension.following(report))
                        continue
                    }
                }
            } catch {
                guard error.isTemporary else { return report(.configuration(error.description)) }
            }
            usleep(200_000)
        }
    }

    private func announce(_ suspension: Suspension, _ doorkeeper: Doorkeeper) throws(RebuildError) {
        let report: RebuildReport = try rebuildFiles.suspendedReport()
        doorkeeper.suspended.state.withLock { $0 = (rebuildFiles, report, "the member is " + suspension.explanation) }
        doorkeeper.begin()
        log.warn("the member is suspended", ["reason": .string(suspension.explanation)])
    }

    func supersession(of own: MemberStatus, among members: [MemberRecord], _ network: PeerNetwork) -> EventLoopFuture<Suspension?>
    {
        let record: RebuildRecord? = try? rebuildFiles.record()
        return network.supersession(
            of: own, record, by: members.filter { $0.id != own.memberID } + (record?.missing(from: members) ?? []))
    }

    /// To be called with the data open, and before the member votes. Returns the exit code if it must not run.
    func stopIfSuspended(supersession: Suspension?) -> Int32? {
        if let supersession {
            store(supersession: supersession)
            return report(supersession: supersession)
        }
        // A command may have taken the member for stopped until it locked its files.
        guard (try? rebuildFiles.suspension() == nil) != true else { return nil }
        return finishRestart()
    }

    /// A later start might not reach the new cluster.
    func store(supersession: Suspension) {
        do { try rebuildFiles.change(from: "", to: supersession) } catch {
            log.error("cannot record that the cluster has been replaced", ["error": .error(error)])
        }
    }

    private func report(supersession: Suspension) -> Int32 {
        log.fatal("cannot start", ["error": .string(supersession.explanation)])
        sayFailure(supersession.explanation, ExitCode.removed)
        notifier.finish()
        log.flush()
        return ExitCode.removed(startedAs: ProcessArguments.texts.first ?? "")
    }
}
