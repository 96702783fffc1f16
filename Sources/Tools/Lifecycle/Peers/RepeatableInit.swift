import Addresses
import ClusterIdentity
import CommandLine
import Configuration
import Enrolment
import Formation
import LinuxHost
import MemberAccess

/// `quorate init --peers`: finds this host in the list, and hands it to ``EmptyHost`` unless it has a member.
struct RepeatableInit {
    let words: CommandWords
    let layout: HostLayout
    let options: NodeOptions
    let client: PeerClient
    /// This host's position in the list.
    let own: Int
    let isDryRun: Bool
    let timeout: Int64

    var address: EndpointAddress { client.peers.addresses[own] }
    var isRestoring: Bool { words.values["from-backup"] != nil }

    init(_ words: CommandWords, _ layout: HostLayout) throws {
        (self.words, self.layout, isDryRun, timeout) = (words, layout, words.isOn("dry-run"), try words.timeout())
        var options = try NodeOptions(words)
        let (peers, secret): (PeerList, JoinSecret) = (
            try words.peers(defaultPort: options.clientPort), try words.secret(for: .member)
        )
        own = try Progress.retry(seconds: isDryRun ? 0 : timeout) { try HostAddress.position(in: peers.addresses, options) }
        (options.address, options.clientPort) = (peers.addresses[own].host, peers.addresses[own].port)
        guard options.clientPort != options.peerPort else {
            throw CommandFailure.usage("--peers takes client ports, not peer ports")
        }
        self.options = options
        client = try PeerClient(peers, secret, name: options.name)
    }

    func run() throws {
        // Every host checks the flags, although only the first may use them.
        let creation = try InitCommand(words, layout, options)
        let found = MemberSetup(inspecting: layout, command: "init", origin: "init")
        let traces = HostTraces(setup: found)
        traces.offerBucketCredentials()
        if found.existingData() == nil {
            try Progress.retry(seconds: isDryRun ? 0 : timeout) {
                guard let problem = ConfiguredMounts.problem(with: try [layout.pki.path] + traces.dataDirectories()) else {
                    return
                }
                throw EnrolmentError(problem, isDryRun ? .refused : .busy)
            }
        }
        func isUnstarted() -> Bool { PrivateFile.exists(layout.pki.firstStartFile) }
        if !isDryRun, isUnstarted() || found.existingData() == nil {
            _ = try MemberSetup(layout, command: "init", origin: "init")
        }
        if isUnstarted() {
            try start(creation, found)
        } else if let data = found.existingData() {
            try keep(data)
        } else {
            try EmptyHost(self, creation, traces).run()
        }
        if !isDryRun { try LinuxDisk().removeIfPresent(layout.promiseFile) }
    }

    /// Creates the cluster, or continues an interrupted restore.
    func bootstrap(_ creation: InitCommand, id: UInt64) throws {
        try creation.run { record, pki in
            var policy: PeerPolicy = record.policy ?? PeerPolicy()
            policy.bootstrap = id
            policy.set(peers: client.peers.urls)
            try policy.set(client.secret.keys(sealedBy: pki), in: record)
            record.policy = policy
        }
    }

    /// For a cluster that exists already.
    func warnOfWeakSecret() {
        guard let weakness = client.secret.weakness else { return }
        Progress.warn("\(weakness). Then set it with quorate invite member --secret-file FILE")
    }

    /// So that the next task of a playbook finds a cluster that survives the loss of this host.
    func awaitVoters(_ urls: [String]) throws {
        guard layout.usesUnits, client.peers.addresses.count > 2 else { return }
        let socket = MemberClient()
        do {
            try Progress.retry(seconds: timeout) {
                let voters: [String] = try socket.members()?.members.filter { !$0.isLearner }.flatMap(\.clientURLs) ?? []
                let late: [String] = urls.filter { !voters.contains($0) }
                guard late.isEmpty else { throw EnrolmentError("no voter runs at \(PeerList.text(late)) yet", .busy) }
            }
            print("\(options.name) is a voter.")
        } catch let error as EnrolmentError { Progress.warn("\(error); see quorate status") }
    }

    /// An earlier run has installed a member that has never started.
    private func start(_ creation: InitCommand, _ setup: MemberSetup) throws {
        let record: ClusterRecord = layout.pki.record { _ in }
        let survey: PeerSurvey = try Progress.retry(seconds: timeout) {
            let survey: PeerSurvey = try check(layout.managedMember(), record, cluster: record.cluster)
            guard setup.isUndoable, !isDryRun, let reason = HostRule(survey, own: own).silenceOfOthers else { return survey }
            throw EnrolmentError(reason, .busy)
        }
        if !setup.isInstalled, survey.members.isEmpty {
            Progress.warn(
                survey.refusal
                    ?? "no other member responds, and this one cannot start without them. If they are lost, run quorate leave --force"
            )
        }
        let needsRestore: Bool = setup.isUndoable && isRestoring && setup.existingData() == nil
        guard layout.usesUnits || needsRestore else {
            HostAction.keep.announce(words, "this host's member is ready to start")
            if !isDryRun { try setup.start() }
            return
        }
        HostAction.start.announce(words, "start the member that an earlier run has set up")
        guard !isDryRun else { return }
        try needsRestore ? bootstrap(creation, id: record.policy?.bootstrap ?? 0) : setup.start()
        try awaitVoters(setup.isInstalled ? client.peers.urls : [address.description])
    }

    private func keep(_ data: String) throws {
        guard let configuration = try layout.member(), HostLayout.hasData(configuration.dataDirectory),
            !configuration.pkiDirectory.isEmpty, PrivateFile.exists(configuration.pkiDirectory)
        else {
            throw CommandFailure(
                "\(data) holds a member's data, but \(layout.configurationFile(.member)) or the pki-dir of that member is missing. "
                    + "Bring them back, or set the data aside with quorate leave --force; "
                    + "for a member that was set up by hand, run quorate cert adopt")
        }
        let record: ClusterRecord = PKIDirectory(configuration.pkiDirectory).record { Progress.warn("\($0)") }
        let survey: PeerSurvey = try check(configuration, record, cluster: record.cluster == 0 ? nil : record.cluster)
        survey.silence.forEach(Progress.warn)
        warnOfWeakSecret()
        if let refusal = survey.refusal { Progress.warn("this secret could not replace a lost member: " + refusal) }
        if let stored = record.policy?.peers, stored != client.peers.urls {
            Progress.warn(
                "the cluster's peers are \(PeerList.text(stored)): to change them, run quorate invite member --peers LIST")
        }
        HostAction.keep.announce(words, "this host has the member \(configuration.name)")
    }

    private func check(_ configuration: MemberConfiguration, _ record: ClusterRecord, cluster: UInt64?) throws -> PeerSurvey {
        let urls: [String] = configuration.advertiseClientURLs.map(\.description)
        guard urls.contains(address.description) else {
            throw CommandFailure(
                "this host is \(address.authority) in --peers, but its member has \(PeerList.text(urls)). Correct the list; "
                    + "if the address has changed, run quorate move; on a clone, run quorate leave --force")
        }
        let survey: PeerSurvey = try client.survey()
        if let reason = HostRule(survey, own: own).objection(toMember: record.member, of: cluster) {
            throw CommandFailure(reason)
        }
        return survey
    }
}
