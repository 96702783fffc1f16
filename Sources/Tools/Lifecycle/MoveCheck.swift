import Addresses
import CommandLine
import Configuration
import Member
import MemberAccess
import MemberControl
import OfflineMember
import Rebuild
import Records
import TLS

/// The membership as the other members know it, and whether it can take this host's member at a new address.
struct MoveCheck {
    private struct Failure: Error {
        let description: String
        let isRejection: Bool
    }

    private typealias Response = Result<[MemberRecord], Failure>

    let isRunning: Bool
    let own: MemberRecord
    private let hasLeader: Bool
    private let others: [MemberRecord]
    /// Why each of the other members that did not respond failed to.
    private let failures: [UInt64: Failure]
    private let addresses: NewAddresses
    /// The members that respond, but cannot record another member's new URLs.
    private let older: [MemberRecord]

    /// - Parameter security: with the peer certificate that the member will have after the move.
    init(_ configuration: MemberConfiguration, _ layout: HostLayout, _ addresses: NewAddresses, _ security: TLSClientSettings)
        throws
    {
        self.addresses = addresses
        let running: MemberList? = try layout.socket(of: configuration).members()
        let (id, known): (UInt64, [MemberRecord]) = try running.map(Self.membership) ?? Self.storedMembership(configuration)
        guard !known.contains(where: \.peerURLs.isEmpty) else {
            throw CommandFailure("the running member is an older release: stop it, and run this command again")
        }
        var responses: [UInt64: Response] = [:]
        for member in known where member.id != id { responses[member.id] = Self.query(member, addresses, security) }
        // The list of a member that was down may be outdated.
        let newer: [[MemberRecord]] = known.compactMap { try? responses[$0.id]?.get() }
        let members: [MemberRecord] = newer.first { $0.contains { $0.id == id } } ?? newer.first ?? known
        guard let own = members.first(where: { $0.id == id }) else {
            throw CommandFailure("the cluster no longer lists \(configuration.name): run quorate leave, and join again")
        }
        try addresses.requireNames(in: members)
        for member in members where !known.contains(where: { $0.id == member.id && $0.peerURLs == member.peerURLs }) {
            if member.id != id { responses[member.id] = Self.query(member, addresses, security) }
        }
        (self.own, isRunning) = (own, running != nil)
        let status: RestartStatus? = try running.flatMap { _ in
            try layout.socket(of: configuration).restartStatus()
        }
        for listed in [own] + known.filter({ $0.id == id && $0.peerURLs != own.peerURLs }) {
            try Self.requireNoOriginal(at: listed, layout.socket(of: configuration), security)
        }
        hasLeader = (status?.leader ?? 0) != 0
        others = members.filter { $0.id != id }
        failures = responses.compactMapValues { if case .failure(let failure) = $0 { failure } else { nil } }
        older = others.filter { (try? responses[$0.id]?.get()) != nil && Self.isOlder($0, addresses, security) }
    }

    /// The other members that move at the same time, with their new URLs.
    var moving: [MemberRecord] { others.compactMap(addresses.moved) }
    var formsQuorum: Bool { hasQuorum(responding + [own]) }
    var hasOtherVoters: Bool { others.contains { !$0.isLearner } }

    /// The member's restart stops a cluster that still serves.
    var interruptsService: Bool { hasLeader && !hasQuorum(responding) }

    private var responding: [MemberRecord] { others.filter { failures[$0.id] == nil } }

    private func hasQuorum(_ members: [MemberRecord]) -> Bool {
        members.count { !$0.isLearner } > (others + [own]).count { !$0.isLearner } / 2
    }

    /// Returns the members that must move before this one's new URLs can be committed.
    func require(_ peerURLs: [String], needsQuorum: Bool) throws -> [MemberRecord] {
        let occupants: [MemberRecord] = try occupants(of: peerURLs)
        // Another process may have taken the old address of a member that moves too.
        if let rejection = others.filter({ addresses.moved($0) == nil }).compactMap({ failures[$0.id] }).first(
            where: \.isRejection)
        {
            throw CommandFailure(
                "\(rejection.description) rejects the peer certificate for \(addresses.own). Nothing was changed. Check the clocks, "
                    + "and that this host's connections come from that address: remove the old one from the interface")
        }
        let silent: [MemberRecord] = others.filter { !$0.isLearner && failures[$0.id] != nil }
        let expected: [MemberRecord] = silent.filter { addresses.moved($0) != nil }
        // The moved member votes too, over the connections that it opens.
        guard !needsQuorum || hasQuorum(responding + expected + [own]) else {
            let reasons: [String] = silent.filter { !expected.contains($0) }.compactMap { failures[$0.id]?.description }
            let names: [String] = ([own] + silent).map { $0.label + "=" + ($0.id == own.id ? addresses.own : "HOST") }
            throw CommandFailure(
                "a move needs a quorum, but these voters do not respond: \(reasons.joined(separator: ", ")). Nothing was changed. "
                    + "Start them, or if they are lost, add --force and then run quorate recover. If their addresses have changed too, run on each host: "
                    + "quorate move --members \(names.joined(separator: ","))")
        }
        if let member = older.first { throw CommandFailure("\(member.label) runs etcd or an earlier release: upgrade it first") }
        return occupants + (formsQuorum ? [] : expected.filter { !occupants.contains($0) })
    }

    /// The member that has these URLs, then the one that has its new URLs, and so on. Throws if one of them cannot move away.
    private func occupants(of peerURLs: [String]) throws -> [MemberRecord] {
        var chain: [MemberRecord] = []
        var wanted: [String] = peerURLs
        while let occupant = (others + (chain.isEmpty ? [] : [own])).first(where: { $0.peerURLs.contains(where: wanted.contains) }
        ) {
            guard let moved = addresses.moved(occupant), !chain.contains(occupant) else {
                let first: MemberRecord = chain.first ?? occupant
                throw CommandFailure(
                    "\(first.label) has the peer URL \(first.peerURLs.joined(separator: ",")): move or remove that member first. "
                        + "Members that exchange their addresses need a temporary one")
            }
            chain.append(occupant)
            wanted = moved.peerURLs
        }
        return chain
    }

    /// On a clone, the move would make two processes act as one voter.
    private static func requireNoOriginal(at listed: MemberRecord, _ socket: MemberClient, _ security: TLSClientSettings) throws {
        for address in listed.peerURLs.compactMap({ try? EndpointAddress(parsing: $0) }) {
            guard let report = socket.rebuildReport(atPeer: address, security) else { continue }
            let instance: String? =
                switch try socket.rebuildReport() {
                case .report(let own): own.instance
                // A member whose next start would fail sends no report here, and may be the one that has responded.
                case .refused: report.instance
                case .silent: nil
                }
            if let explanation = report.duplication(of: listed.id, in: report.cluster, instance: instance, at: listed) {
                throw CommandFailure("nothing was changed, because " + explanation)
            }
        }
    }

    private static func membership(_ list: MemberList) -> (UInt64, [MemberRecord]) {
        let members: [MemberRecord] = list.members.map { entry in
            var member: MemberRecord = MemberRecord(
                id: MemberIdentity.parse(entry.id) ?? 0, peerURLs: entry.peerURLs, isLearner: entry.isLearner)
            (member.name, member.clientURLs) = (entry.name, entry.clientURLs)
            return member
        }
        return (MemberIdentity.parse(list.ownID) ?? 0, members)
    }

    private static func storedMembership(_ configuration: MemberConfiguration) throws -> (UInt64, [MemberRecord]) {
        let wal: String? = configuration.walDirectory.isEmpty ? nil : configuration.walDirectory
        let check: DirectoryCheck = try DirectoryCheck.onThreadOfItsOwn(
            DataDirectory(configuration.dataDirectory, walPath: wal), startedAs: configuration.compatibilityVersion)
        guard !check.isInUse else { throw CommandFailure("the member is starting or stopping: run this command again") }
        guard let id = check.log?.memberID else {
            throw CommandFailure("the WAL in \(configuration.dataDirectory) is unreadable: see quorate repair")
        }
        return (id, check.membership.members)
    }

    /// The new ones come first.
    private static func endpoints(of member: MemberRecord, _ addresses: NewAddresses) -> [EndpointAddress] {
        let new: [String] = addresses.moved(member)?.peerURLs ?? []
        return (new + member.peerURLs.filter { !new.contains($0) }).compactMap { try? EndpointAddress(parsing: $0) }
    }

    /// Requests a member's list of members.
    private static func query(_ member: MemberRecord, _ addresses: NewAddresses, _ security: TLSClientSettings) -> Response {
        var (reasons, isRejection): ([String], Bool) = ([], false)
        for address in endpoints(of: member, addresses) {
            switch MemberClient().members(atPeer: address, security) {
            case .failure(let problem):
                reasons.append("\(address): \(problem.reason)")
                isRejection = isRejection || problem.isRejection
            case .success(let list):
                if let list, list.contains(where: { $0.id == member.id }) {
                    return .success(list)
                }
                reasons.append("\(address): it is starting, or belongs to another cluster")
            }
        }
        return .failure(Failure(description: "\(member.label) (\(reasons.joined(separator: "; ")))", isRejection: isRejection))
    }

    private static func isOlder(_ member: MemberRecord, _ addresses: NewAddresses, _ security: TLSClientSettings) -> Bool {
        for address in endpoints(of: member, addresses) {
            if let isSupported = MemberClient().supportsSuspension(atPeer: address, security) { return !isSupported }
        }
        return false
    }
}
