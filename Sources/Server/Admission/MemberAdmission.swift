import Addresses
import Bytes
import ClusterIdentity
import Configuration
import Enrolment
import EtcdClient
import Glibc
import HTTP
import LinuxHost
import Member
import NIOCore
import Raft
import Records
import TLS
import Telemetry

/// Keeps the ``HostKeys`` of a running member. From any thread.
public protocol HostKeyRegistry: Sendable {
    func note(key: String, of id: UInt64)
    /// Waits until the revocation is stored.
    func revokeHost(_ label: String, sparing key: String)
}

/// Redeems a member token. Runs on a thread that may wait, one join at a time.
struct MemberAdmission {
    let configuration: MemberConfiguration
    let control: MembershipControl
    let secrets: SecretAdmission
    let hostKeys: any HostKeyRegistry
    let eventLoop: any EventLoop
    let log: Log

    private var pki: PKIDirectory { PKIDirectory(configuration.pkiDirectory) }

    func admit(_ request: MemberJoinRequest, from peer: EnrolmentPeer) throws -> MemberGrant {
        var invitation = try authorize(request.secret, peer)
        if !invitation.peerURL.isEmpty { try secrets.authorize(invitation.secretKey, .member) }
        // The new host would reject a corrupt file only after its token was used.
        _ = try pki.revocations()
        let files = try sharedFiles(for: request, peer)
        var record: ClusterRecord = pki.record {
            log.warn("admitting a member with an incomplete cluster record", ["error": .error($0)])
        }
        // backup.yaml may have been edited a moment ago. The revoked names are among the files.
        (record.backup, record.revoked) = (
            .best(of: [try? BackupDefaults(beside: configuration), record.backup].compactMap(\.self)), []
        )
        record.settings = [:]
        // Nobody watches a host that joins with the secret, and its name or route may appear a moment later.
        do { try dial(request) } catch { throw invitation.peerURL.isEmpty ? error : EnrolmentError(error.description, .busy) }
        let id: MemberID = try seat(request, &invitation, key: peer.keyText)
        let cluster: ClusterView = try control.view()
        guard cluster.members.contains(where: { $0.id == id && $0.name.isEmpty }) else {
            throw EnrolmentError("the membership is changing", .busy)
        }
        invitation.memberID = id
        invitation.isGranted = true
        try pki.invitations.write(invitation, request.secret)
        if pki.issuesCertificates { hostKeys.note(key: Rotation.fingerprint(peer.certificate.publicKeyHash), of: id) }
        log.info("admitted a member", ["member-id": .id(id), "name": .string(request.name)])
        var grant: MemberGrant = grant(id, request, cluster, files)
        if !invitation.replacedLabel.isEmpty, pki.issuesPeerCertificates {
            hostKeys.revokeHost(invitation.replacedLabel, sparing: request.proxyKey)
            let (keys, others): (HostKeys, [MemberRecord]) = (
                pki.record { _ in }.hostKeys, cluster.members.filter { $0.id != id }
            )
            grant.warnings += keys.confirmRevocation(
                of: invitation.replacedLabel, by: others.map { ($0.label, $0.clientURLs) }, pki)
            record.hostKeys.merge(keys)
        }
        record.member = id
        grant.record = record.json
        return grant
    }

    /// The token is bound to the key and to both members only after the check, so a refused join leaves it unused.
    private func seat(_ request: MemberJoinRequest, _ invitation: inout Invitation, key: String) throws -> MemberID {
        let pending: [MemberID: String] = pki.invitations.all().reduce(into: [:]) { $0[$1.memberID ?? 0] = $1.name }
        let rule: JoinRule = JoinRule(
            membership: try control.membership(), learnerLimit: Int(clamping: configuration.maxLearners), pendingNames: pending)
        let seat: SeatRequest = try rule.seatRequest(request, invitation, random: SystemRandom.number())
        try control.seat(seat.checking())
        if request.isStandby { try requireSupportForStandby(rule, request) }
        if seat.old != nil {
            // A new leader counts a member as silent until its first response, so the leader looks twice.
            sleep(1)
            try control.seat(seat.checking())
        }
        invitation.key = key
        invitation.name = request.name
        invitation.bind(to: seat)
        invitation.replacedLabel = rule.membership.members.first { $0.id == seat.old }?.label ?? invitation.replacedLabel
        try pki.invitations.write(invitation, request.secret)
        defer {
            if let old = seat.old, control.status.membership.members.allSatisfy({ $0.id != old }) {
                log.info("removed a member that is being replaced", ["member-id": .id(old), "successor": .string(request.name)])
            }
        }
        return try control.seat(seat) ?? seat.new
    }

    /// Removes the learner of a join that has failed. A token that yielded nothing can be used again.
    func withdraw(_ request: Withdrawal, from peer: EnrolmentPeer) throws {
        var invitation = try authorize(request.secret, peer)
        if let id = invitation.memberID {
            if let member = try control.membership().members.first(where: { $0.id == id }) {
                guard member.isLearner else { throw EnrolmentError("\(member.label) is a voter already: run quorate leave") }
                try control.remove(id)
                log.info("removed the learner of a failed join", ["member-id": .id(id), "name": .string(invitation.name)])
            }
        }
        guard !invitation.isGranted else { return }
        (invitation.key, invitation.name, invitation.memberID) = ("", "", nil)
        try pki.invitations.write(invitation, request.secret)
    }

    private func requireSupportForStandby(_ rule: JoinRule, _ request: MemberJoinRequest) throws {
        let files: TransportSecurity = configuration.clientSecurity
        let credentials: ProxyCredentials = ProxyCredentials(
            certificateFile: files.clientCertificateFile.isEmpty ? files.certificateFile : files.clientCertificateFile,
            keyFile: files.clientKeyFile.isEmpty ? files.keyFile : files.clientKeyFile, bundleFile: files.trustedAuthorityFile)
        let client: EnrolmentClient = try EnrolmentClient(credentials.settings, timeout: .seconds(5))
        try rule.requireSupportForStandby(request, own: control.status.memberID) { client.report(from: $0.clientURLs) }
    }

    private func authorize(_ secret: [UInt8], _ peer: EnrolmentPeer) throws -> Invitation {
        let invitation = try JoinRule.authorize(
            pki.invitations.read(secret), key: peer.keyText, now: SystemClock.wallSeconds())
        if !pki.issuesCertificates { try peer.requireTrust() }
        return invitation
    }

    private func sharedFiles(for request: MemberJoinRequest, _ peer: EnrolmentPeer) throws -> [String: String] {
        guard pki.issuesCertificates else {
            try requireUsablePeerCertificate(request, peer)
            return try pki.peerAuthorityFiles()
        }
        try requireAdoptedMembers(besides: request.replaces)
        if let rotation = try pki.rotation(), rotation.isUnderWay {
            guard rotation.stage == .switched else {
                throw EnrolmentError("the CAs are being replaced: complete quorate cert rotate-ca, and then get a new token")
            }
            guard request.copiesAllSettings else {
                throw EnrolmentError("the CAs are being replaced, which the joining host's release cannot follow: upgrade it")
            }
        }
        let names: CertificateNames? = try CertificateNames(in: pki).map { try namesOfJoiner(request, own: $0) }
        try requireAllowedPeer(names?[.peer].commonName ?? request.name)
        // A CA that cannot issue the joiner's certificates must stop the join before the membership changes.
        for use in PKIDirectory.Use.allCases {
            let hosts: [String] = [request.peerAddress.host]
            let profile =
                names?.profile(use, member: request.name, hosts: hosts) ?? use.profile(member: request.name, hosts: hosts)
            _ = try pki.chainedAuthority(use.authority).issue(profile, forKeyOf: peer.certificate, seconds: 60)
        }
        var files: [String: String] = try pki.sharedFiles()
        files[CertificateNames.fileName] = names?.text
        return files
    }

    private func requireAllowedPeer(_ commonName: String) throws(EnrolmentError) {
        let allowed: [String] = configuration.peerSecurity.allowedCommonNames
        guard !allowed.isEmpty, !allowed.contains(commonName) else { return }
        throw EnrolmentError(
            "the members would reject \(commonName): first add it to peer-cert-allowed-cn on each, and restart them")
    }

    /// For a cluster whose client port has the operator's certificates.
    private func requireUsablePeerCertificate(_ request: MemberJoinRequest, _ peer: EnrolmentPeer) throws(EnrolmentError) {
        if pki.issuesPeerCertificates, !request.takesPeerAuthority {
            throw EnrolmentError(
                "this cluster issues the certificates of its peer port: join without --peer-cert, and with this member's release")
        }
        guard request.takesPeerAuthority else { return }
        try requireAllowedPeer(pki.issuesPeerCertificates ? request.name : peer.certificate.identity.commonName)
        guard pki.issuesPeerCertificates || configuration.peerSecurity.limitsNames || request.listsPeers else {
            throw EnrolmentError(
                "with --cert on the peer port, any application could control the cluster. If the members have a separate peer CA, pass "
                    + "--peer-cert, --peer-key and --peer-cacert. Otherwise list their common names as allowed-cn under "
                    + "peer-transport-security in this host's member.yaml")
        }
    }

    /// The joiner will accept only Quorate's certificates on its peer port if nothing else keeps the clients' out.
    private func requireAdoptedMembers(besides replaced: String) throws {
        guard !configuration.peerSecurity.limitsNames, try pki.peerPortTrustsClientAuthority() else { return }
        let (status, adopted): (MemberStatus, EnforcingMembers) = (control.status, EnforcingMembers(pki))
        let exempt: [MemberID?] = [status.memberID, replaced.isEmpty ? nil : status.membership.member(named: replaced)?.id]
        for member in status.membership.members
        where !member.name.isEmpty && !exempt.contains(member.id) && !adopted.contains(member.clientURLs) {
            throw EnrolmentError("one CA serves both ports: first run quorate cert adopt on \(member.name)", .busy)
        }
    }

    /// In an adopted cluster, the joiner takes the names that the allow lists require from this member.
    private func namesOfJoiner(_ request: MemberJoinRequest, own: CertificateNames) throws -> CertificateNames {
        guard request.copiesAllSettings else {
            throw EnrolmentError(
                "this cluster's CA was adopted, and the joining host's release may accept clients on its peer port: upgrade it")
        }
        let peers: TransportSecurity = configuration.peerSecurity
        let hasOwnName: Bool = peers.allowedCommonNames.isEmpty || peers.allowedCommonNames.contains(request.name)
        func required(_ allowed: [String], _ use: PKIDirectory.Use) throws -> [String] {
            let identity: TLSPeerIdentity = try TLSPeerIdentity(certificateFile: pki.certificateFile(use))
            return Array(allowed.filter { identity.isValid(for: $0) }.prefix(1))
        }
        let peerHosts: [String] =
            try (peers.allowedHostnames.contains(request.peerAddress.host) ? [] : required(peers.allowedHostnames, .peer))
            + [configuration.peerServerName].filter { !$0.isEmpty }
        return CertificateNames(
            server: CertificateNames.Entry(commonName: "", hosts: []),
            peer: CertificateNames.Entry(commonName: hasOwnName ? request.name : own[.peer].commonName, hosts: peerHosts),
            admin: CertificateNames.Entry(
                commonName: own[.admin].commonName, hosts: try required(configuration.clientSecurity.allowedHostnames, .admin)))
    }

    private func dial(_ request: MemberJoinRequest) throws(EnrolmentError) {
        let address = EndpointAddress(scheme: .http, host: request.peerAddress.host, port: request.peerAddress.port)
        let problem: String
        do {
            let response = try address.get(MemberJoinRequest.challengePath, on: eventLoop, security: nil, timeout: .seconds(5))
                .wait()
            guard response.text != request.challenge else { return }
            problem = "another program responds there"
        } catch { problem = "\(error)" }
        throw EnrolmentError(
            "\(configuration.name) cannot reach the new member at \(address.authority): \(problem); check --address and the firewall"
        )
    }

    private func grant(_ id: MemberID, _ request: MemberJoinRequest, _ cluster: ClusterView, _ files: [String: String])
        -> MemberGrant
    {
        let entries = cluster.members.flatMap { member in
            member.peerURLs.map { "\(member.id == id ? request.name : member.label)=\($0)" }
        }
        var grant = MemberGrant(
            initialCluster: entries.joined(separator: ","), settings: [:], files: files,
            warnings: cluster.zoneWarnings(joiner: id, zone: request.zone))
        grant.isStandby = MemberIdentity.isStandbyID(id)
        let standbys: Int = cluster.members.count(where: \.isStandby)
        if !grant.isStandby, standbys > 0, cluster.health.voters.count == 1, standbys + 2 > configuration.maxLearners {
            grant.isVoterAtOnce = true
            grant.warnings.append(
                "the standby leaves no slot to wait for a third member: a quorum needs both voters until one joins")
        }
        grant.verifiesPeerAddresses =
            files[CertificateNames.fileName] != nil && !configuration.peerSecurity.skipsClientSANVerification
        SharedSettings(configuration: configuration).add(to: &grant, for: request)
        return grant
    }
}

extension EnrolmentPeer {
    var keyText: String { certificate.publicKeyHash.map(GoText.hexadecimal).joined() }

    /// For a cluster whose certificates the operator supplies.
    func requireTrust() throws(EnrolmentError) {
        guard let rejection else { return }
        throw EnrolmentError("this cluster issues no certificates: pass --cert, --key and --cacert from its CA (\(rejection))")
    }
}
