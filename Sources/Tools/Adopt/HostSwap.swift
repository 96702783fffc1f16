import Bytes
import CommandLine
import Configuration
import Glibc
import Host
import LinuxHost
import LocalHost
import MemberAccess
import Records
import TLS

/// Exchanges the unit of Debian's etcd for Quorate's on this host, which is one of a cluster.
struct HostSwap {
    /// A member of some gigabytes reads its log and its keys before it serves.
    private static let patience = Instant.Span.seconds(600)

    let configuration: MemberConfiguration

    init(_ configuration: MemberConfiguration) { self.configuration = configuration }

    /// Whether etcd ran. Nothing is stopped while another member is not healthy, nor before the plan is told.
    func stopEtcd(asksOthers: Bool) throws(CommandFailure) -> Bool {
        guard try HostUnits.query(["is-active", "--quiet", "etcd"]).exitCode == 0 else { return false }
        if asksOthers {
            let others = try membersOfRunningEtcd().filter { $0.name != configuration.name }
            let neighbours = ask(others, isStopped: false)
            try neighbours.refuseUnhealthy()
            let version = try askRunningEtcd("/version", "the cluster version") {
                (try? JSON(parsing: $0))?["etcdcluster"]?.string
            }
            if let version { print(neighbours.plan(clusterVersion: version)) }
        }
        try HostUnits.run(["disable", "--now", "etcd"], echoes: true)
        return true
    }

    func startEtcdAgain() throws(CommandFailure) { try HostUnits.run(["enable", "--now", "etcd"], echoes: true) }

    /// What the exchange means for the cluster; throws where another member is not healthy.
    func plan(_ found: FoundEtcd, isStopped: Bool) throws(CommandFailure) -> String {
        let neighbours = ask(found.others, isStopped: isStopped)
        try neighbours.refuseUnhealthy()
        return neighbours.plan(clusterVersion: found.clusterVersion)
    }

    /// - Parameter orEtcdAgain: where the member does not start, this host goes back to etcd.
    func startMember(orEtcdAgain: Bool) throws(CommandFailure) {
        try HostUnits.run(["daemon-reload"], echoes: true)
        do throws(CommandFailure) { try HostUnits.run(["enable", "--now", "quorate-member"], echoes: true) } catch {
            let seen = "\(error)\nSee: journalctl -u quorate-member"
            guard orEtcdAgain else { throw CommandFailure(seen) }
            do throws(CommandFailure) {
                try HostUnits.run(["disable", "--now", "quorate-member"], echoes: true)
                try startEtcdAgain()
            } catch { throw CommandFailure("\(seen)\netcd also failed to restart: \(error)") }
            throw CommandFailure("\(seen)\netcd was restarted.")
        }
        do throws(CommandFailure) { try awaitService() } catch {
            throw CommandFailure(
                "\(error)\nSee: journalctl -u quorate-member\nTo roll back: systemctl disable --now quorate-member; systemctl enable --now etcd"
            )
        }
    }

    private func awaitService() throws(CommandFailure) {
        guard let address = HostMember.clientAddress(configuration) else { return }
        let client = MemberClient()
        let security = HostMember.security(configuration)
        let end = SystemClock.now() + HostSwap.patience
        while true {
            let problem: String
            switch client.failure(of: .readiness, at: address, security) {
            case .success(nil): return print("\(configuration.name) is serving at \(address)")
            case .success(let failure?): problem = failure
            case .failure(let found): problem = found.reason
            }
            guard SystemClock.now() < end else {
                throw CommandFailure("quorate-member is not ready at \(address): \(problem.onOneLine)")
            }
            usleep(300_000)
        }
    }

    // MARK: who is asked

    private func ask(_ others: [MemberRecord], isStopped: Bool) -> Neighbours {
        // Without this one of two the other has no quorum, and is as well as it can be.
        Neighbours(others, HostMember.security(configuration), needQuorum: !isStopped || others.count > 1)
    }

    private func membersOfRunningEtcd() throws(CommandFailure) -> [MemberRecord] {
        try askRunningEtcd("/members", "the member list") { try? MemberRecord.list(decodingJSON: $0) } ?? []
    }

    /// Its data is locked while it runs, so it is asked on its peer port, as members do. nil where it has none.
    private func askRunningEtcd<Answer>(_ path: String, _ what: String, _ read: ([UInt8]) -> Answer?) throws(CommandFailure)
        -> Answer?
    {
        guard let url = configuration.listenPeerURLs.first else { return nil }
        let files = configuration.peerSecurity
        var security = TLSClientSettings()
        security.trustedAuthorityFile = files.trustedAuthorityFile
        security.certificateFile = files.certificateFile
        security.keyFile = files.keyFile
        // It is this host's own process; the certificate names where the others find it.
        security.skipsVerification = true
        switch LocalPages().get(HostMember.address(of: url), path, security) {
        case .failure(let problem): throw CommandFailure("cannot get \(what) from etcd: \(problem.reason)")
        case .success(let page):
            guard page.status == 200, let answer = read(Array(page.text.utf8)) else {
                throw CommandFailure("cannot get \(what) from etcd: HTTP status \(page.status)")
            }
            return answer
        }
    }
}
