import Bytes
import CommandLine
import Host
import LinuxHost
import Records
import Synchronization

/// Reports to the empty pods of a StatefulSet whether the destination has backups of an earlier cluster at their addresses.
final class InstallationLookup: Sendable {
    private typealias Listing = [(cluster: String, contents: BackupCollection.Contents)]

    private struct State {
        var result: Result<Listing, CommandFailure> = .failure(CommandFailure("listing the backups"))
        var time: Instant?
        var isListing: Bool = false
    }

    private static let refreshAge: Instant.Span = .seconds(10)
    private static let expiryAge: Instant.Span = .seconds(30)

    private let settings: BackupSettings
    private let state: Mutex<State> = Mutex(State())

    init(_ settings: BackupSettings) { self.settings = settings }

    /// Does not block: it throws until a recent listing is available, and the pod repeats its request.
    func record(ofPeer url: String) throws(CommandFailure) -> JSON {
        let own: Listing = try recentListing().get().filter { _, contents in
            let members: [MemberRecord] = contents.fulls.flatMap { $0.source?.members ?? [] }
            // Backups without addresses may be this installation's.
            guard !members.isEmpty else { return !contents.fulls.isEmpty || !contents.unreadable.isEmpty }
            return members.contains { $0.peerURLs.contains(url) }
        }
        let newest: String? = own.max { $0.contents.newest?.end ?? 0 < $1.contents.newest?.end ?? 0 }?.cluster
        let requests: Set<String> = Set(own.flatMap(\.contents.fulls).map(\.bootstrapRequest))
        return .strings(["cluster": newest ?? "", "requests": requests.sorted().joined(separator: " ")])
    }

    private func recentListing() -> Result<Listing, CommandFailure> {
        state.withLock { state in
            let age: Instant.Span = state.time.map { SystemClock.now() - $0 } ?? Self.expiryAge
            if age >= Self.expiryAge, case .success = state.result { state.result = State().result }
            if age >= Self.refreshAge, !exchange(&state.isListing, with: true) {
                DaemonThread.start("backup-lookup") { [self] in list() }.detach()
            }
            return state.result
        }
    }

    private func list() {
        let result: Result<Listing, CommandFailure> = Result { () throws(CommandFailure) in
            // A bucket is retried for minutes, and the pod should show the error meanwhile.
            let call: BackupCall = try BackupCall(settings) { [self] problem in
                state.withLock { $0.result = .failure(CommandFailure(problem)) }
            }
            return try BackupCatalog(call.storage.clusters().map(call.collection)).entries.map {
                ($0.collection.cluster, $0.contents)
            }
        }
        state.withLock { $0 = State(result: result, time: SystemClock.now()) }
    }
}
