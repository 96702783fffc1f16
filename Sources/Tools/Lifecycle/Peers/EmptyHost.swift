import Addresses
import Backup
import Bytes
import ClusterIdentity
import CommandLine
import Enrolment
import Formation
import LinuxHost
import LocalHost
import Member
import Records

/// Carries out the steps of ``HostRule`` on a host without a member's data.
final class EmptyHost {
    private let command: RepeatableInit
    private let creation: InitCommand
    private let traces: HostTraces
    private let listener = ReportListener()
    private var promise: HostPromise
    private var backupTrace: String?
    private var hasCheckedBackups: Bool

    private var layout: HostLayout { command.layout }
    private var client: PeerClient { command.client }
    /// The unit of a member that has lost its data is restarted until its disk is back, and takes the ports each time.
    private var isUnitRunning: Bool { layout.usesUnits && HostUnits.isRunning(HostUnits.member) }

    init(_ command: RepeatableInit, _ creation: InitCommand, _ traces: HostTraces) throws {
        (self.command, self.creation, self.traces) = (command, creation, traces)
        hasCheckedBackups = command.isRestoring
        let file: String = command.layout.promiseFile
        let stored: HostPromise? = try SmallFile.contentsIfPresent(file).map {
            guard let promise = (try? JSON(parsing: $0)).flatMap(HostPromise.init) else {
                throw CommandFailure("\(file) is corrupt: delete it, unless this host was part of another --peers list")
            }
            return promise
        }
        promise = HostPromise(after: stored, peers: command.client.peers.urls, drawing: SystemRandom.number())
    }

    func run() throws {
        let file: MemberFile = try traces.setup.memberFile()
        try file.requireNoConflict()
        guard !command.isDryRun else { return try plan() }
        // A host that could not join must not let the others begin.
        if !isUnitRunning { _ = try MemberPlan(file, command.options, host: command.address.host) }
        _ = try BackupFile.flags(at: traces.setup.ownBackupConfiguration)
        try storePromise()
        defer { listener.close() }
        try Progress.retry(seconds: command.timeout) { while try !advance() {} }
    }

    /// False if the next round should follow at once.
    private func advance() throws -> Bool {
        let report: HostReport = try report()
        if isUnitRunning {
            listener.close()
        } else {
            try listener.serve(report, client, host: command.address.host, port: command.address.port)
        }
        switch next(try client.survey(known: [command.own: report])) {
        case .wait(let reason): throw EnrolmentError(reason, .busy)
        case .stop(let reason):
            listener.linger(client)
            throw CommandFailure(reason)
        case .checkBackups:
            checkBackups()
            return false
        case .promise(let bootstrap):
            promise.bootstrap = bootstrap
            try storePromise()
            Progress.done("promised this host to the cluster that \(PeerList.text([bootstrap.first])) will bootstrap")
            return false
        case .bootstrap:
            listener.close()
            HostAction.bootstrap.announce(command.words, "bootstrap the cluster, because all peers are empty")
            try command.bootstrap(creation, id: promise.id)
            try command.awaitVoters(client.peers.urls)
        case .join(let peer): try join(offer(from: peer))
        }
        return true
    }

    /// One round, without a listener or a write.
    private func plan() throws {
        let report: HostReport = try report()
        let survey: PeerSurvey = try client.survey(known: [command.own: report])
        switch next(survey) {
        case .stop(let reason): throw CommandFailure(reason)
        case .join(let peer): _ = try offer(from: peer)
        case .wait(let reason) where !survey.members.isEmpty: HostAction.wait.announce(command.words, "wait, because " + reason)
        case .wait, .checkBackups, .promise, .bootstrap:
            if !hasCheckedBackups { checkBackups() }
            if let trace = report.volume.reason ?? backupTrace {
                throw CommandFailure("no member responds, and this host is not empty: " + trace)
            }
            let first: String = command.own == 0 ? "this host" : client.peers.addresses[0].authority
            HostAction.wait.announce(command.words, "wait for all peers; if they are empty, \(first) bootstraps the cluster")
            survey.silence.forEach(Progress.note)
            if command.own == 0, command.isRestoring { try creation.run() }
        }
    }

    /// The files are read in each round, because a disk may be mounted meanwhile.
    private func report() throws -> HostReport {
        if let data = traces.setup.existingData() { throw CommandFailure("\(data) has data now: run this command again") }
        var report = HostReport(
            waitingAt: command.address.description, name: command.options.name, promise,
            trace: try traces.inFiles() ?? backupTrace)
        report.expectsRestore = command.isRestoring
        return report
    }

    private func next(_ survey: PeerSurvey) -> HostRule.Step {
        let former: UInt64 = layout.pki.record { _ in }.cluster
        let step: HostRule.Step = HostRule(survey, own: command.own).next(
            promise, former: former == 0 ? nil : former, hasCheckedBackups: hasCheckedBackups)
        switch (step, client.secret.weakness) {
        case (.checkBackups, let weakness?), (.promise, let weakness?), (.bootstrap, let weakness?):
            return .stop("no cluster was created, because " + weakness)
        default: return step
        }
    }

    private func checkBackups() {
        let name: String = command.words.values["cluster-name"] ?? ClusterRecord.defaultName(firstMember: command.options.name)
        backupTrace = traces.inBackups(of: .init(name: name, clientURLs: client.peers.urls, secretKey: client.secret.publicKey))
        hasCheckedBackups = true
    }

    private func storePromise() throws { try PrivateFile.write(promise.json.text() + "\n", to: layout.promiseFile) }

    private func offer(from peer: Int) throws -> TokenOffer {
        let member = try MemberPlan(traces.setup.memberFile(), command.options, host: command.address.host, needsFreePorts: false)
        var request = TokenRequest()
        (request.clientURL, request.peerURL) = (member.client.description, member.peer.description)
        (request.mayReturn, request.isDryRun) = (promise.isReplacing || command.words.isOn("rejoin"), command.isDryRun)
        let offer: TokenOffer = try client.offer(for: request, from: peer)
        try member.file.requireValid(
            generated: member.settings(issuesPeerCertificates: true) + [
                ("initial-cluster", "\(command.options.name)=\(member.peer)")
            ],
            inherited: offer.settings)
        command.warnOfWeakSecret()
        let plan: String = offer.lost.map { "replace \($0.label), whose data this host has lost," } ?? "join the cluster"
        let action: HostAction = offer.lost == nil ? .join : .replace
        action.announce(command.words, "\(plan) through \(client.peers.addresses[peer].authority)")
        return offer
    }

    private func join(_ offer: TokenOffer) throws {
        if offer.lost != nil {
            promise.isReplacing = true
            try storePromise()
        }
        listener.close()
        let wasRunning: Bool = isUnitRunning
        if wasRunning { try HostUnits.run(["stop", HostUnits.member]) }
        do {
            // After this time, the next round may choose another member.
            try MemberJoin(offer, command.options, timeout: min(command.timeout, 20), layout).install()
        } catch {
            if wasRunning { try? HostUnits.run(["start", "--no-block", HostUnits.member]) }
            throw error
        }
        try LinuxDisk().removeIfPresent(layout.promiseFile)
        if offer.lost?.isStandby != true { try command.awaitVoters([command.address.description]) }
    }
}
