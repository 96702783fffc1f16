import Addresses
import CommandLine
import EtcdAPI
import EtcdClient
import Glibc

/// Fetches a snapshot from a member.
public enum SnapshotDownload {
    /// `SCHED_BATCH` of `<sched.h>`, which Swift's import of glibc hides.
    private static let batchPolicy: Int32 = 3
    private static let niceness: Int32 = 10

    /// From now on this thread, and those that it starts, push no other off a processor when they wake. The idle class would go further, and
    /// leave a busy host without backups.
    public static func giveWay() {
        var parameters = sched_param()
        _ = sched_setscheduler(0, batchPolicy, &parameters)
        _ = setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, niceness)
    }

    public static func bestSource(_ run: Invocation, _ endpoints: [EndpointAddress]) throws(CommandFailure) -> EndpointAddress {
        var found: [(endpoint: EndpointAddress, status: StatusResponse)] = []
        var problem = CommandFailure("no endpoints")
        for endpoint in endpoints {
            do throws(CommandFailure) { found.append((endpoint, try run.ask(StatusRequest(), at: endpoint))) } catch {
                problem = error
            }
        }
        let newest = found.map(\.status.raftAppliedIndex).max() ?? 0
        // A member always lags a little behind one that was asked a moment later.
        let whole = found.filter {
            $0.status.errors.isEmpty && !$0.status.isLearner && newest - $0.status.raftAppliedIndex <= 1_000
        }
        let followers = whole.filter { $0.status.leader != $0.status.header?.memberId }
        guard let best = followers.first ?? whole.first ?? found.first else { throw problem }
        return best.endpoint
    }

    /// Returns the member's version, which only newer ones tell.
    /// - Parameter patience: how long to retry a member that is unreachable or still starting.
    public static func receiveSnapshot(
        _ client: ClusterClient, _ endpoint: EndpointAddress, _ file: inout SnapshotFile, within limit: Duration?,
        retryingFor patience: Duration = .zero, showsProgress: Bool = true
    ) throws(CommandFailure) -> String {
        let deadline = ContinuousClock.now + patience
        var stream = try requestSnapshot(client, endpoint, within: limit)
        var version = ""
        var progress = TerminalProgress("snapshot of \(endpoint.authority)", isWanted: showsProgress)
        while true {
            let batch = stream.next()
            for message in batch.messages {
                guard let part = try? SnapshotResponse(decoding: message) else {
                    throw CommandFailure("\(endpoint): malformed response")
                }
                if !part.version.isEmpty { version = part.version }
                try file.append(part.blob)
                progress.show(done: file.size, of: file.size + max(0, Int(clamping: part.remainingBytes)))
            }
            guard let end = batch.end else { continue }
            progress.clear()
            guard let failure = stream.failure(end) else { return version }
            let isTemporary = if case .unreachable = failure { true } else { failure.refusal?.code == .unavailable }
            if isTemporary, file.size == 0, ContinuousClock.now < deadline {
                client.sleep(.milliseconds(100))
                stream = try requestSnapshot(client, endpoint, within: limit)
                continue
            }
            // In the words of Go's gRPC, which are what etcdctl prints of a stream.
            throw failure.refusal.map { CommandFailure("rpc error: code = \($0.code.goName) desc = \($0.message)") }
                ?? CommandFailure(failure)
        }
    }

    private static func requestSnapshot(
        _ client: ClusterClient, _ endpoint: EndpointAddress, within limit: Duration?
    ) throws(CommandFailure) -> MessageStream {
        do throws(ClientFailure) {
            let stream = try client.stream(.maintenanceSnapshot, at: endpoint, timeout: limit)
            stream.send(SnapshotRequest())
            stream.finishSending()
            return stream
        } catch { throw CommandFailure(error) }
    }
}
