import Bytes
import ClusterIdentity
import CommandLine
import Configuration
import Enrolment
import Formation
import LinuxHost
import LocalHost
import MemberAccess
import Records
import TLS

/// `quorate join` with a member token.
struct MemberJoin {
    /// For undoing a join that has already failed.
    private static let withdrawalSeconds: Int64 = 20

    private let token: JoinToken
    private let options: NodeOptions
    private let layout: HostLayout
    private let replaces: String
    private let isVoterAtOnce: Bool
    private let isStandby: Bool
    /// The token is from `quorate invite`.
    private let isInvited: Bool
    private let timeout: Int64
    private let setup: MemberSetup

    init(_ token: JoinToken, _ options: NodeOptions, _ words: CommandWords, _ layout: HostLayout) throws {
        self.token = token
        self.options = options
        self.layout = layout
        replaces = words.values["replace"] ?? ""
        isVoterAtOnce = words.isOn("voter")
        isStandby = words.isOn("standby")
        isInvited = true
        timeout = try words.timeout()
        setup = try MemberSetup(layout, command: "join", origin: JoinToken.fingerprint(token.secret))
    }

    /// For `init --peers`.
    init(_ offer: TokenOffer, _ options: NodeOptions, timeout: Int64, _ layout: HostLayout) throws {
        (token, self.options, self.timeout, self.layout) = (offer.token, options, timeout, layout)
        replaces = offer.lost.map { MemberIdentity.text($0.id) } ?? ""
        (isVoterAtOnce, isStandby, isInvited) = (false, offer.lost?.isStandby == true, false)
        setup = try MemberSetup(layout, command: "join", origin: JoinToken.fingerprint(token.secret))
    }

    func run() throws {
        try install()
        if layout.usesUnits { try awaitPromotion() }
    }

    /// Also starts the units.
    func install() throws {
        if setup.isInstalled {
            guard setup.isUndoable || setup.existingData() != nil else {
                throw CommandFailure(
                    "this host has already joined with this token, but its data is gone: mount its disk, or join with a new token and --replace"
                )
            }
            print("this host has already joined with this token")
        } else {
            try setup.requireNoData()
            try requireStoppedMember()
            // An invalid file must stop the join before the membership changes.
            _ = try BackupFile.flags(at: setup.ownBackupConfiguration)
            try enrol()
        }
        do { try setup.start() } catch {
            try setup.stopUnstarted()
            if setup.isUndoable { try undo(in: layout.pki, nil) }
            throw error
        }
    }

    /// A member whose data directory was deleted keeps running, and holds the ports.
    private func requireStoppedMember() throws {
        guard layout.usesUnits, HostUnits.property("ActiveState", of: HostUnits.member) == "active" else { return }
        throw CommandFailure(
            "this host's member is still running, although its data directory is gone. If no other member has the data, save a snapshot "
                + "from it. Then run systemctl stop \(HostUnits.member), and repeat this command")
    }

    private func enrol() throws {
        // The cluster may have bound the token to the key of an interrupted run.
        let isResumed = PrivateFile.exists(setup.staging.path)
        var contacted: PinnedCluster?
        do {
            try setup.createStaging()
            if options.credentials == nil { _ = try setup.staging.memberKey() }
            let cluster = try connect(from: setup.staging)
            let plan = try MemberPlan(
                setup.memberFile(), options, host: options.address ?? HostAddress.source(towards: cluster.address))
            var request: MemberJoinRequest = MemberJoinRequest(
                secret: token.secret, name: options.name, peerAddress: plan.peer, zone: plan.zone, replaces: replaces,
                challenge: SystemRandom.bytes(16).map(GoText.hexadecimal).joined())
            (request.isStandby, request.takesPeerAuthority) = (isStandby, options.peerCredentials == nil)
            request.listsPeers = plan.limitsPeerNames(inherited: [:])
            request.proxyKey = HostLayout.asOwner(of: layout.data(.proxy)) {
                (try? Rotation.fingerprint(KeyPair(file: layout.proxyPKI + "/key.pem").publicKeyHash())) ?? ""
            }
            let grant = try ChallengeListener.serving(request.challenge, host: plan.listenHost, port: plan.peer.port) {
                contacted = cluster
                return MemberGrant(try cluster.send(.member, request.json, seconds: timeout))
            }
            guard grant.isStandby == isStandby else {
                throw CommandFailure(
                    "the inviting member runs a release without standbys: upgrade all members, and join with a new token")
            }
            Progress.done(
                "added \(options.name) at \(plan.peer) as a \(isStandby ? "standby" : "learner")"
                    + (replaces.isEmpty ? "" : ", in place of \(replaces)"))
            do { try install(grant, plan, cluster) } catch {
                if isInvited {
                    Progress.note("This attempt has used the token. For the next one, run quorate invite member again.")
                }
                throw error
            }
        } catch {
            if let contacted { try undo(in: setup.staging, contacted) } else if !isResumed { try setup.undo() }
            throw error
        }
    }

    private func connect(from pki: PKIDirectory) throws -> PinnedCluster {
        try PinnedCluster(token, options, keyFile: pki.memberKeyFile, directory: pki.path, timeout: timeout)
    }

    private func install(_ grant: MemberGrant, _ plan: MemberPlan, _ cluster: PinnedCluster) throws {
        guard options.credentials == nil || grant.files["client-ca.key"] == nil else {
            throw CommandFailure("this cluster issues its members' certificates: join without --cert")
        }
        for name in PKIDirectory.sharedNames + [CertificateNames.fileName] {
            let path = setup.staging.path + "/" + name
            if let text = grant.files[name] {
                try PrivateFile.write(text, to: path)
            } else {
                try LinuxDisk().removeIfPresent(path)
            }
        }
        if options.credentials == nil || setup.staging.issuesPeerCertificates {
            let lifetime = grant.settings["certificate-lifetime"] ?? MemberConfiguration().certificateLifetimeText
            try plan.issueCertificates(
                in: setup.staging, seconds: CertificateLifetime.parse(lifetime, name: "certificate-lifetime"))
            Progress.done("issued the certificates of \(options.name)")
        }
        let copied = try CopiedSettings(grant, staging: setup.staging, layout)
        // Before the installation, because an interrupted join that resumes after it has no grant.
        (grant.warnings + copied.warnings).forEach(Progress.warn)
        if !replaces.isEmpty, grant.record["hostKeys"] == nil {
            Progress.warn(
                "the inviting member runs an earlier release, so the old host's keys stay valid until you replace the CAs")
        }
        let record: ClusterRecord? = ClusterRecord(grant.record)
        if let record {
            try setup.staging.store(record)
        } else {
            Progress.warn("the inviting member runs another release, so the cluster's backup settings were not copied")
        }
        let backups: BackupSetup = try BackupSetup(setup, plan, cluster: record?.backup ?? BackupDefaults([:]))
        print(backups.summary)
        let own: MemberFile.Values = [
            ("initial-cluster", grant.initialCluster), ("initial-cluster-state", "existing"),
            ("auto-promote", String(!isStandby)),
        ]
        try cluster.close()
        var plan: MemberPlan = plan
        plan.verifiesPeerAddresses = grant.verifiesPeerAddresses
        try setup.install(
            plan, backups, cluster: own + (isVoterAtOnce || grant.isVoterAtOnce ? [("allow-two-voters", "true")] : []),
            inherited: copied.values)
    }

    /// Keeps this host's key if the cluster may still hold its learner.
    private func undo(in pki: PKIDirectory, _ cluster: PinnedCluster?) throws {
        do {
            _ = try (cluster ?? connect(from: pki)).send(
                .withdraw, Withdrawal(secret: token.secret).json, seconds: Self.withdrawalSeconds)
        } catch let error as EnrolmentError where error.kind == .refused && cluster != nil {
            // The token was never bound to this key, so there is no learner.
        } catch {
            return Progress.warn(
                "the cluster may still list this host as a learner (\(error)); run the same command again to resume")
        }
        try setup.undo()
    }

    private func awaitPromotion() throws {
        let socket = MemberClient()
        let waitsForThird: Bool = try layout.member()?.allowTwoVoters != true
        let catchingUp = EnrolmentError("\(options.name) is catching up with the leader", .busy)
        do {
            print(
                try Progress.retry(seconds: timeout) {
                    guard let list = try socket.members(), let own = list.own else { throw catchingUp }
                    let voters = list.members.count { !$0.isLearner }
                    guard own.isLearner else { return "\(own.name) is a voter; the cluster has \(list.members.count) members." }
                    let candidates: [String] = list.members.filter {
                        !$0.name.isEmpty && !($0.isLearner && MemberIdentity.isStandbyID(MemberIdentity.parse($0.id) ?? 0))
                    }.map(\.name)
                    guard candidates.contains(own.name) else { return "\(own.name) is a standby; quorate status shows its lag." }
                    guard voters == 1, waitsForThird, candidates.count <= 2 else {
                        throw catchingUp
                    }
                    return
                        "\(own.name) stays a learner until a third member joins, so that the cluster never depends on two hosts."
                })
        } catch is EnrolmentError {
            guard !isStandby else { return print("\(options.name) is still catching up; quorate status shows its lag.") }
            print("\(options.name) is still a learner. It will promote itself; quorate status shows what it is waiting for.")
        }
    }
}
