import Bytes
import EtcdAPI
import EtcdClient
import Glibc
import LinuxHost
import Synchronization

/// `lock` and `elect`, over the services that every member has for them. The keys are those that etcdctl makes, so both may wait for one another.
extension ControlCommand {
    static let lockActions: [String: Action] = ["lock": lock, "elect": elect]

    /// Gives back what is held when the program is told to end.
    private final class Holding: Sendable {
        enum State { case waiting, held, handedOver }

        let state = Mutex(State.waiting)
        let client: ClusterClient
        let lease: Int64
        /// Members grant more than a time that is too short.
        private let grantedSeconds: Int64

        init(_ client: ClusterClient, seconds: Int64) throws(CommandFailure) {
            self.client = client
            let granted: LeaseGrantResponse
            do throws(ClientFailure) { granted = try client.ask(LeaseGrantRequest(ttl: seconds)) } catch {
                throw CommandFailure(error)
            }
            lease = granted.id
            grantedSeconds = granted.ttl
            // Signals are held back from the beginning; one that has come by now is heard at once.
            ProcessSignals.install { [self] _ in
                let state = state.withLock { $0 }
                // A command that works under the lock decides itself when it ends.
                guard state != .handedOver else { return }
                giveBack()
                exit(state == .held ? 0 : 1)
            }
        }

        /// The keys that hang on the lease go with it.
        func giveBack() { _ = try? client.ask(LeaseRevokeRequest(id: lease)) }

        /// Keeps the lease for as long as the program runs; if it is lost all the same, so is what was held.
        func keep(orSay lost: String) -> LeaseKeeper {
            LeaseKeeper(client, lease: lease, seconds: grantedSeconds) {
                _ = fail("Error: \(lost)\n", 1)
                exit(1)
            }
        }

        /// Asks until there is an answer. With the lease given, members take the second question for the first one.
        func wait<Request: ClientRequest>(for request: Request) throws(CommandFailure) -> Request.Response {
            while true {
                do throws(ClientFailure) { return try client.ask(request, timeout: .seconds(86_400)) } catch {
                    guard error.mayPass else { throw CommandFailure(error) }
                    usleep(100_000)
                }
            }
        }
    }

    private static func lock(_ run: Invocation) throws(CommandFailure) {
        guard let name = run.words.others.first else {
            throw .usage("lock takes a lock name argument and an optional command to execute")
        }
        let seconds = run.words.values["ttl"] == nil ? 10 : try run.number("ttl")
        let holding = try Holding(try run.cluster(), seconds: seconds)
        let keeper = holding.keep(orSay: "session expired")
        let lock = try holding.wait(for: LockRequest(name: name.argumentBytes, lease: holding.lease))
        let command = Array(run.words.others.dropFirst())
        guard command.isEmpty else {
            holding.state.withLock { $0 = .handedOver }
            defer {
                keeper.stop()
                holding.giveBack()
            }
            let key = String(decoding: lock.key, as: UTF8.self)
            let code = try ChildProcess.run(
                command, environment: [("ETCD_LOCK_KEY", key), ("ETCD_LOCK_REV", "\(lock.header?.revision ?? 0)")])
            if code != 0 { throw CommandFailure("exit status \(code)", exitCode: code) }
            return
        }
        holding.state.withLock { $0 = .held }
        try show(held: lock.key, run)
    }

    /// Prints the key, and waits for the signal that ends the program.
    private static func show(held key: [UInt8], _ run: Invocation) throws(CommandFailure) -> Never {
        let response = try run.ask(RangeRequest(key: key))
        guard !response.kvs.isEmpty else { throw CommandFailure("lock lost on init") }
        try show(response, run)
        run.output.flush()
        while true { pause() }
    }

    private static func elect(_ run: Invocation) throws(CommandFailure) {
        let words = try run.operands(1...2, "elect takes one election name argument and an optional proposal argument")
        let isListening = run.isOn("listen")
        guard words.count == 1 else {
            guard !isListening else { throw .usage("proposal given but -l is set") }
            let holding = try Holding(try run.cluster(), seconds: 60)
            let keeper = holding.keep(orSay: "elect: session expired")
            defer { keeper.stop() }
            let request = CampaignRequest(name: words[0].argumentBytes, lease: holding.lease, value: words[1].argumentBytes)
            let key = try holding.wait(for: request).leader?.key ?? []
            holding.state.withLock { $0 = .held }
            try show(held: key, run)
        }
        guard isListening else { throw .usage("no proposal argument but -l not set") }
        try observe(words[0].argumentBytes, run)
    }

    private static func observe(_ name: [UInt8], _ run: Invocation) throws(CommandFailure) {
        ProcessSignals.install { _ in exit(0) }
        let client = try run.cluster()
        var shown: KeyValue?
        while true {
            let end = try run.follow(LeaderRequest(name: name), .electionObserve) { (message) throws(CommandFailure) in
                // Another member begins with the newest leader, which may be no news.
                guard let leader = try? LeaderResponse(decoding: message), let pair = leader.kv, pair != shown else { return }
                shown = pair
                try show(RangeResponse(header: leader.header, kvs: [pair], count: 1), run)
            }
            guard let end else { throw CommandFailure("elect: observer lost") }
            guard end.mayPass || client.logsInAgain(after: end) else { throw CommandFailure(end) }
            run.pause(.milliseconds(100))
        }
    }
}
