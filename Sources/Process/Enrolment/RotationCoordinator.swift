import Bytes
import LinuxHost
import TLS

/// A member, as the coordinator of a rotation sees it.
public struct RotationMember<Address> {
    public let name: String
    public let address: Address
    public let report: RotationReport

    public init(name: String, address: Address, report: RotationReport) {
        (self.name, self.address, self.report) = (name, address, report)
    }

    public var key: String { Rotation.fingerprint(report.keyHash) }

    /// Keeps a request below what the member accepts from another member: 1 MiB, or 4 KiB in earlier releases.
    var proxiesPerRequest: Int { report.isOfEarlierRelease ? 64 : 16_384 }

    func stage(in id: String) -> RotationStage { report.id == id ? report.stage : .unaware }
}

/// The network and the host of a ``RotationCoordinator``.
public protocol RotationEnvironment {
    associatedtype Address

    /// Every member, in an order that all hosts agree on. Throws if one does not respond.
    func members(listsUsers: Bool) throws -> [RotationMember<Address>]
    /// Must reach only a server that proves to have the key in the member's report.
    func send(_ request: JSON, to member: RotationMember<Address>) throws(EnrolmentError)
    /// Repeats the attempt while it fails for a reason other than a refusal.
    func retry<Value>(_ attempt: () throws -> Value) throws -> Value
    /// Runs file operations as the owner of the `pki-dir`.
    func asOwner<Value>(_ body: () throws -> Value) throws -> Value
    func done(_ step: String)
}

/// The command's side of a rotation. Progress is stored only by the members, so any run continues an interrupted one.
public struct RotationCoordinator<Environment: RotationEnvironment> {
    public typealias Member = RotationMember<Environment.Address>

    private let pki: PKIDirectory
    private let environment: Environment

    public init(_ pki: PKIDirectory, _ environment: Environment) { (self.pki, self.environment) = (pki, environment) }

    /// Holds the new CAs until this host's member has them.
    private var planFile: String { pki.path + "/rotation-plan.json" }

    /// The rotation that is under way, or else a new one for these members. Changes nothing.
    public func planBeginning(_ members: [Member]) throws -> (rotation: Rotation, isNew: Bool) {
        guard let rotation = try current(members) else {
            let new: Rotation = try Rotation(members: members.map(\.key), origin: Rotation.fingerprint(ownKey().publicKeyHash()))
            _ = try environment.asOwner { try pki.bridge(to: new) }
            return (new, true)
        }
        guard !members.contains(where: { $0.stage(in: rotation.id) == .finished }) else {
            throw EnrolmentError("the last rotation is partly finished: run quorate cert rotate-ca --finish")
        }
        try requireConfirmed(members, rotation)
        return (rotation, false)
    }

    /// Throws unless every member has reported all of its proxies, and can let all of them follow. Changes nothing.
    public func requireCapacity(of members: [Member], for proxies: [String], in rotation: Rotation) throws {
        let count: Int = try environment.asOwner { try pki.confirmedProxies(of: rotation) }.union(proxies).count
        for member in members {
            guard !member.report.mayOmitUsers else {
                throw EnrolmentError("\(member.name) has more proxies and clients than its release can list: upgrade it first")
            }
            guard count > member.report.mostProxies else { continue }
            throw EnrolmentError(
                "\(count) proxies would have to follow, but \(member.name) allows at most \(member.report.mostProxies): "
                    + (member.report.isOfEarlierRelease ? "upgrade it first" : "stop some, and join them again afterwards"))
        }
    }

    /// Takes all members to ``RotationStage/switched``, and lets these proxies follow.
    public func begin(_ rotation: Rotation, isNew: Bool, proxies: [String]) throws {
        if isNew {
            try environment.asOwner { try rotation.write(to: planFile) }
            environment.done("created the new CAs")
        }
        try advance(rotation, to: .trusting)
        try environment.asOwner { if PrivateFile.exists(planFile) { try LinuxDisk().removeDurably(planFile) } }
        // Before the old CA keys are destroyed, in case a member cannot store the list.
        try announce("confirm", proxies: proxies, rotation)
        try advance(rotation, to: .switched)
    }

    /// The rotation that can be finished now; nil if it is finished already. Changes nothing.
    public func planFinish(_ members: [Member]) throws -> Rotation? {
        guard let rotation = try current(members) else {
            guard members.contains(where: { $0.report.stage == .finished }) else {
                throw EnrolmentError("no rotation has begun: run quorate cert rotate-ca first")
            }
            return nil
        }
        if let late = members.first(where: { $0.stage(in: rotation.id) < .switched }) {
            throw EnrolmentError("\(late.name) has not switched to the new CAs yet: run quorate cert rotate-ca again")
        }
        return rotation
    }

    /// - Parameter proxies: that have not followed, and lose their connections.
    public func finish(_ rotation: Rotation, abandoning proxies: [String]) throws {
        try announce("abandon", proxies: proxies, rotation)
        try advance(rotation, to: .finished)
    }

    /// The rotation that a member has begun and not finished.
    private func current(_ members: [Member]) throws -> Rotation? {
        guard let member = members.first(where: { $0.report.stage != .unaware && $0.report.stage != .finished }) else {
            return nil
        }
        let known: [Rotation?] = try environment.asOwner { [try pki.rotation(), try Rotation(file: planFile)] }
        guard let rotation = known.compactMap({ $0 }).first(where: { $0.id == member.report.id }) else {
            throw EnrolmentError(
                "\(member.name) has begun a rotation that this host does not know: if it is yours, run this command on that host; "
                    + "otherwise remove that member")
        }
        return rotation
    }

    /// A member that is not in the plan got the new CAs with a token, or must not get them.
    private func requireConfirmed(_ members: [Member], _ rotation: Rotation) throws(EnrolmentError) {
        let id: String = rotation.id
        guard let stranger = members.first(where: { $0.stage(in: id) == .unaware && !rotation.members.contains($0.key) }) else {
            return
        }
        throw EnrolmentError(
            "the key of \(stranger.name) was not in the confirmed plan: run quorate leave \(stranger.name), repeat this command, "
                + "and then join that host with a token")
    }

    /// The membership is read again for each stage, because a member that is left out would be rejected by the others.
    private func advance(_ rotation: Rotation, to goal: RotationStage) throws {
        while let stage = try environment.retry({ try completeStage(rotation, goal: goal) }), stage < goal {}
    }

    /// Returns the stage that all members have reached; nil if that was the goal already.
    private func completeStage(_ rotation: Rotation, goal: RotationStage) throws -> RotationStage? {
        let members: [Member] = try environment.members(listsUsers: false)
        try requireConfirmed(members, rotation)
        var stages: [RotationStage] = members.map { $0.stage(in: rotation.id) }
        guard let stage = RotationSequence.next(stages, goal: goal)?.stage else { return nil }
        let isFirst: Bool = stage == .trusting
        let signer: CertificateAuthority =
            try isFirst ? environment.asOwner { try pki.authority(.peer) } : rotation.authority(.peer)
        while let step = RotationSequence.next(stages, goal: stage) {
            let member: Member = members[step.member]
            try send(stage, isFirst ? [JSON.Field("offer", rotation.offer)] : [], signer: signer, to: member)
            stages[step.member] = stage
            environment.done("\(member.name) \(stage.achievement)")
        }
        return stage
    }

    /// Sends every member the proxies that may follow (`confirm`), or no longer (`abandon`).
    private func announce(_ field: String, proxies: [String], _ rotation: Rotation) throws {
        guard !proxies.isEmpty else { return }
        let signer: CertificateAuthority = try rotation.authority(.peer)
        for member in try environment.retry({ try environment.members(listsUsers: false) }) {
            for start in stride(from: 0, to: proxies.count, by: member.proxiesPerRequest) {
                let batch: JSON = JSON(texts: Array(proxies[start...].prefix(member.proxiesPerRequest)))
                // The first stage is never due again, so the request changes only the proxies.
                try environment.retry { try send(.trusting, [JSON.Field(field, batch)], signer: signer, to: member) }
            }
        }
    }

    private func send(_ stage: RotationStage, _ fields: [JSON.Field], signer: CertificateAuthority, to member: Member) throws {
        let proof: CertificateDetails = try signer.issue(
            CertificateProfile(.client, organization: Holder.memberOrganization), for: ownKey(), seconds: 60)
        let request: JSON = .object(fields + [JSON.Field("stage", stage.json), JSON.Field("proof", .string(proof.pem))])
        do { try environment.send(request, to: member) } catch { throw EnrolmentError("\(member.name): \(error)", error.kind) }
    }

    private func ownKey() throws -> KeyPair { try environment.asOwner { try KeyPair(file: pki.memberKeyFile) } }
}

extension RotationStage {
    fileprivate var achievement: String {
        switch self {
        case .unaware, .trusting: "trusts the new CAs"
        case .issuing: "has certificates from the new CAs"
        case .switched: "gives proxies and clients the new CA"
        case .finished: "rejects the old CAs"
        }
    }
}
