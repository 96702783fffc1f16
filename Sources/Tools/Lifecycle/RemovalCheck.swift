import Addresses
import ClusterIdentity
import CommandLine
import Configuration
import Enrolment
import LocalHost
import MemberAccess
import OfflineMember
import Records
import TLS

/// Asks the other members whether this host's stopped member still belongs to the cluster.
struct RemovalCheck {
    private let configuration: MemberConfiguration

    init(_ configuration: MemberConfiguration) { self.configuration = configuration }

    /// Throws unless the member has been removed.
    /// - Parameter seconds: how long to wait for that.
    /// - Returns: the client URLs of the members, as far as they are known.
    func require(seconds: Int64) throws -> [String] {
        // The cleanup begins only after the removal.
        guard !HostCleanup.hasBegun(configuration) else { return [] }
        let members: [MemberRecord] = try Progress.retry(seconds: seconds) { try check(kind: seconds > 0 ? .busy : .refused) }
        Progress.done("the cluster no longer lists \(configuration.name)", isChange: false)
        return members.flatMap(\.clientURLs)
    }

    private func check(kind: EnrolmentError.Kind) throws -> [MemberRecord] {
        let ownURLs = configuration.initialAdvertisePeerURLs.map(\.description)
        var urls = ((try? configuration.initialMembers()) ?? []).flatMap(\.peerURLs).map(\.description)
        var ownID: UInt64?
        var known: [MemberRecord] = PKIDirectory(configuration.pkiDirectory).record { _ in }.members
        if HostLayout.hasData(configuration.dataDirectory) {
            let wal = configuration.walDirectory.isEmpty ? nil : configuration.walDirectory
            let check = try DirectoryCheck.onThreadOfItsOwn(
                DataDirectory(configuration.dataDirectory, walPath: wal), startedAs: configuration.compatibilityVersion)
            guard !check.isInUse else {
                throw EnrolmentError("the member is starting or stopping, or is etcd, which needs etcdctl member remove", kind)
            }
            ownID = check.log?.memberID
            if let ownID, check.membership.removed.contains(ownID) { return check.membership.members }
            known = check.membership.members
            urls = known.flatMap(\.peerURLs) + urls
        }
        let client = MemberClient()
        let security: TLSClientSettings = HostMember.peerSecurity(configuration)
        var lists: [[MemberRecord]] = []
        for address in Set(urls).subtracting(ownURLs).compactMap({ try? EndpointAddress(parsing: $0) }) {
            guard case .success(let list) = client.members(atPeer: address, security) else { continue }
            if list == nil, client.reportsRemoval(atPeer: address, security) { return known }
            if let list, !list.isEmpty { lists.append(list) }
        }
        guard !lists.isEmpty else {
            throw EnrolmentError("the member is not running, and no other member responds: start it, or pass --force", kind)
        }
        let own = lists.joined().first { member in
            ownID.map { $0 == member.id } ?? member.peerURLs.contains(where: ownURLs.contains)
        }
        guard let own else { return Array(lists.joined()) }
        throw EnrolmentError(
            "the member is not running, but still belongs to the cluster: start it, or first run quorate leave "
                + "\(own.name.isEmpty ? MemberIdentity.text(own.id) : own.name) on another member's host", kind)
    }
}
