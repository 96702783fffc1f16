import Bytes
import HTTP
import Rebuild
import Synchronization

/// What the ``Doorkeeper`` answers while the member is suspended.
final class SuspendedMember: Sendable {
    private let state: Mutex<(files: RebuildFiles, report: RebuildReport, explanation: String)?> = Mutex(nil)

    func begin(_ suspension: Suspension, _ report: RebuildReport, _ files: RebuildFiles) {
        state.withLock { $0 = (files, report, "the member is " + suspension.explanation) }
    }

    func end() { state.withLock { $0 = nil } }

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
