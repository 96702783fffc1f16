import Addresses
import Configuration
import Enrolment
import Glibc
import Host
import LinuxHost
import Member
import NIOCore
import Records
import StateMachine
import Telemetry

/// What a member that has no data yet finds out about itself.
struct FirstStart {
    var memberID: UInt64 = 0
    var clusterID: UInt64 = 0
    /// The members of a cluster that is founded; empty for one that is joined.
    var founders: [MemberRecord] = []
    /// The members of a cluster that is joined, this one among them.
    var remotes: [MemberRecord] = []
    /// The version of the cluster that is joined, where it decides.
    var behavesAs: ClusterVersion?
    /// It has lost its data.
    var hasRunBefore: Bool = false
}

/// Bootstraps or joins a cluster for a member that has no data yet.
struct ClusterEntry {
    private static let joiningPatience: Instant.Span = .seconds(10)

    let configuration: MemberConfiguration
    let log: Log
    let pod: PodShell?

    /// Founds or joins a cluster as the configuration says. With a log in the directory the log decides, and the configuration is
    /// looked at only in case the log holds nothing.
    func firstStart(
        of directory: DataDirectory, on disk: any Disk, _ network: PeerNetwork, _ doorkeeper: Doorkeeper
    ) throws(MemberFailure) -> FirstStart {
        let replacement = try ReplacementRecord.readFinished(disk, directory)
        let hasLog: Bool = try directory.hasLog(on: disk)
        if let pod, replacement == nil {
            let first: FirstStart = try pod.firstStart(network, doorkeeper)
            // A restore may have brought a log meanwhile.
            if first.memberID == 0, try !directory.hasLog(on: disk) {
                throw .configuration(
                    "\(directory.memberPath) has files, but no WAL: delete this pod's volume to replace the member")
            }
            return first
        }
        if hasLog {
            var restart = FirstStart()
            if configuration.initialClusterState == .new, let named = try? configuration.verifyBootstrap(resolve: Names.resolve) {
                restart.founders = Bootstrap.founders(named.map(\.named), token: configuration.initialClusterToken)
            }
            return restart
        }
        // A joining member queries its own peer URLs, and must not keep itself waiting.
        if replacement != nil || configuration.initialClusterState != .new { doorkeeper.begin() }
        do {
            if let replacement { return try patiently { try rejoined(replacement, network) } }
            try requireFirstStart(of: directory)
            if configuration.initialClusterState == .new { return try founded(network) }
            return try patiently { configuration.pkiDirectory.isEmpty ? try joined(network) : try admitted(network) }
        } catch let error as BootstrapRefusal where error.mayPass {
            throw .unavailable("\(error)")
        } catch {
            throw error as? MemberFailure ?? .configuration("\(error)")
        }
    }

    /// Each request has a short timeout, so that a member that is down costs little. One pause of either side must not end the start,
    /// because not every member has a unit that starts it again, and a restore waits for it.
    private func patiently(_ join: () throws -> FirstStart) throws -> FirstStart {
        let deadline: Instant = SystemClock.now() + Self.joiningPatience
        while SystemClock.now() < deadline {
            do { return try join() } catch let error as BootstrapRefusal where error.mayPass { sleep(1) }
        }
        return try join()
    }

    /// After `init` or `join`, only the first start may create data. Later ones would bootstrap a second cluster, or forget votes.
    private func requireFirstStart(of directory: DataDirectory) throws(MemberFailure) {
        guard !configuration.pkiDirectory.isEmpty else { return }
        do { if try LinuxDisk().exists(PKIDirectory(configuration.pkiDirectory).firstStartFile) { return } } catch {
            throw .disk(error)
        }
        let hasPageFile: Bool = PrivateFile.exists(directory.pageFilePath)
        throw .emptyDirectory(
            "this member has run before, but \(hasPageFile ? directory.walPath : directory.path) is empty: mount its disk, or replace the member with "
                + "quorate join TOKEN --replace \(configuration.name)")
    }

    /// To be called once the data directory exists.
    func endFirstStart() throws(MemberFailure) {
        let pki = PKIDirectory(configuration.pkiDirectory)
        guard !pki.path.isEmpty, PrivateFile.exists(pki.firstStartFile) else { return }
        do { try LinuxDisk().removeDurably(pki.firstStartFile) } catch { throw .disk(error) }
    }

    /// As the learner that `quorate join` has added. Others may have joined since, so `initial-cluster` only says whom to query.
    private func admitted(_ network: PeerNetwork) throws -> FirstStart {
        let named = try configuration.verifyJoinExisting().map(\.named)
        let advertised = configuration.initialAdvertisePeerURLs.map(\.description).sorted()
        var isAnswered = false
        for url in urls(of: named) {
            guard let running = network.runningCluster([url], isFounding: false) else { continue }
            isAnswered = true
            // A member that lags may lack this one, or still list its predecessor at the same address.
            guard var own = running.members.first(where: { $0.name.isEmpty && $0.peerURLs.sorted() == advertised }) else {
                continue
            }
            own.name = configuration.name
            return try join(running, as: own, network)
        }
        guard isAnswered else { throw BootstrapRefusal.noAnswer }
        throw ConfigurationError(
            "the cluster expects no new member at \(advertised.joined(separator: ",")): run quorate join again")
    }

    private func founded(_ network: PeerNetwork) throws -> FirstStart {
        let named = try Names.resolving { try configuration.verifyBootstrap(resolve: $0) }.map(\.named)
        let founders = Bootstrap.founders(named, token: configuration.initialClusterToken)
        let own = try own(in: founders)
        let running = network.runningCluster(urls(of: named), isFounding: true)
        try Bootstrap.check(own, isNewTo: running)
        let release = configuration.compatibilityVersion.etcdVersion
        try Bootstrap.check(
            network.versions(of: founders.filter { $0.id != own.id }), fit: try ClusterVersion(parsing: release))
        return FirstStart(
            memberID: own.id, clusterID: MemberIdentity.clusterID(members: founders.map(\.id)), founders: founders)
    }

    private func joined(_ network: PeerNetwork) throws -> FirstStart {
        let named = try configuration.verifyJoinExisting().map(\.named)
        guard let running = network.runningCluster(urls(of: named), isFounding: false) else { throw BootstrapRefusal.noAnswer }
        let members = try Names.resolving { resolve in
            try Bootstrap.identify(named, in: running) { Names.areEqual($0, $1, resolve) }
        }
        let own = try own(in: members)
        return try join(running, as: own, network)
    }

    /// As the successor that `quorate repair` has added. The `--initial-cluster` flags describe the old member, and are ignored.
    private func rejoined(_ record: ReplacementRecord, _ network: PeerNetwork) throws -> FirstStart {
        // Asked one by one: a member that lags may not know of the successor yet.
        let answers = record.others.flatMap(\.peerURLs).lazy.compactMap { network.runningCluster([$0], isFounding: false) }
        var isAnswered = false
        // One that still lists the old member has not applied the replacement.
        for running in answers where running.id == record.cluster && !running.members.contains(where: { $0.id == record.oldID }) {
            isAnswered = true
            guard var own = running.members.first(where: { $0.id == record.newID }) else { continue }
            // A member that has run before must not come back without its log.
            guard own.name.isEmpty else { break }
            own.name = configuration.name
            return try join(running, as: own, network)
        }
        guard isAnswered else { throw BootstrapRefusal.noAnswer }
        throw ConfigurationError(
            "the learner that replaces member \(MemberIdentity.text(record.oldID)) was removed, or has lost its WAL: "
                + "run quorate repair --data-dir \(configuration.dataDirectory) again")
    }

    private func join(_ running: RunningCluster, as own: MemberRecord, _ network: PeerNetwork) throws -> FirstStart {
        let hasRunBefore: Bool = try hasRun(own, in: running, network)
        let follows = configuration.compatibilityVersion == .automatic
        let wanted = try ClusterVersion(parsing: configuration.compatibilityVersion.etcdVersion)
        let version = try Bootstrap.version(
            answers: network.versions(of: running.members.filter { $0.id != own.id }),
            wanted: follows ? nil : wanted)
        return FirstStart(
            memberID: own.id, clusterID: running.id, remotes: running.members, behavesAs: follows ? version : nil,
            hasRunBefore: hasRunBefore)
    }

    private func own(in members: [MemberRecord]) throws(ConfigurationError) -> MemberRecord {
        guard let own = members.first(where: { $0.name == configuration.name }) else {
            throw ConfigurationError("the cluster has no member at the --initial-cluster URLs of \(configuration.name)")
        }
        return own
    }

    /// Nobody takes the place of a member that runs, nor of one that goes by another name.
    private func hasRun(_ own: MemberRecord, in running: RunningCluster, _ network: PeerNetwork) throws(BootstrapRefusal) -> Bool
    {
        // This process listens there already, and says that there is no member yet.
        let answers = network.runningCluster(own.peerURLs, isFounding: true)?.id == running.id
        guard try Bootstrap.check(own, isFreeIn: running, isAnswered: answers) == .lostItsData else { return false }
        log.warn(
            "this member has run before, but its data directory is empty; is its disk mounted?",
            ["local-member-id": .id(own.id), "data-dir": .string(configuration.dataDirectory)])
        return true
    }

    /// Where the other members are found, in ascending order.
    private func urls(of named: [NamedMember]) -> [String] {
        named.filter { $0.name != configuration.name }.flatMap(\.peerURLs)
            .sorted { $0.utf8.lexicographicallyPrecedes($1.utf8) }
    }
}

extension BootstrapRefusal {
    fileprivate var mayPass: Bool { self == .noAnswer || self == .noVersion }
}

extension InitialMember {
    var named: NamedMember { NamedMember(name: name, peerURLs: peerURLs.map(\.description)) }
}

/// Host names in URLs, which two lists may write differently and mean the same.
enum Names {
    /// The first address of a host. Asks the system's resolver and waits.
    static func resolve(_ host: String) -> String? {
        (try? SocketAddress.makeAddressResolvingHost(host, port: 1))?.ipAddress
    }

    /// If `body` fails after a name could not be resolved, the failure counts as temporary.
    static func resolving<Value>(_ body: (_ resolve: (String) -> String?) throws -> Value) throws -> Value {
        var isResolved: Bool = true
        do {
            return try body { host in
                let address: String? = resolve(host)
                isResolved = isResolved && address != nil
                return address
            }
        } catch { throw isResolved ? error : MemberFailure.unavailable("\(error)") }
    }

    static func areEqual(_ left: [String], _ right: [String], _ resolve: (String) -> String?) -> Bool {
        if left == right { return true }
        guard left.count == right.count else { return false }
        return left.map { resolved($0, resolve) }.sorted() == right.map { resolved($0, resolve) }.sorted()
    }

    /// A URL with its host's address in place of the name; as it is where there is nothing to resolve.
    private static func resolved(_ url: String, _ resolve: (String) -> String?) -> String {
        let parts = URLParts(url)
        guard let scheme = parts.scheme, scheme.hasPrefix("http"), let (host, port) = parts.address, let port,
            let address = resolve(host)
        else { return url }
        return "\(scheme)://\(address):\(port)\(parts.path)"
    }
}
