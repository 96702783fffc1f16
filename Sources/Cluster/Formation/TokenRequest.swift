import Addresses
import Bytes
import ClusterIdentity
import Enrolment
import Member
import Pods
import Rebuild
import Records

/// A host with the secret asks a member for a join token.
public struct TokenRequest: Equatable, Sendable {
    /// The URLs of the future member. Empty for a proxy.
    public var clientURL: String = ""
    public var peerURL: String = ""
    /// The operator has passed `--rejoin`, or the host itself has had its lost member removed.
    public var mayReturn: Bool = false
    public var isDryRun: Bool = false

    public init() {}

    init?(_ json: JSON) {
        guard json.object != nil else { return nil }
        (clientURL, peerURL) = (json.text(of: "clientURL"), json.text(of: "peerURL"))
        (mayReturn, isDryRun) = (json["mayReturn"]?.bool == true, json["dryRun"]?.bool == true)
    }

    var json: JSON {
        .fields([
            "clientURL": .string(clientURL), "peerURL": .string(peerURL), "mayReturn": .bool(mayReturn),
            "dryRun": .bool(isDryRun),
        ])
    }

    /// Throws unless the host may join. Returns the member that it replaces, once a member has dialled its address.
    /// - Parameter members: with every change that was committed before the request.
    public func lostMember(among members: [MemberRecord], _ record: ClusterRecord) throws(EnrolmentError) -> MemberRecord? {
        guard let policy = record.policy, policy.peers.contains(clientURL),
            let host = try? EndpointAddress(parsing: clientURL).host, (try? EndpointAddress(parsing: peerURL))?.host == host
        else {
            throw EnrolmentError(
                "\(PeerList.text([clientURL])) is not among the cluster's peers, \(PeerList.text(record.policy?.peers ?? [])): "
                    + "to change the list, run quorate invite member --peers LIST on a member's host")
        }
        guard let occupant = members.first(where: { $0.clientURLs.contains(clientURL) || $0.peerURLs.contains(peerURL) }) else {
            guard mayReturn || !policy.wasRemoved(clientURL, from: record) else {
                throw EnrolmentError("this host was removed from the cluster: to add it again, pass --rejoin")
            }
            return nil
        }
        guard occupant.peerURLs.contains(peerURL), occupant.clientURLs.isEmpty || occupant.clientURLs.contains(clientURL) else {
            let urls: String = (occupant.clientURLs + occupant.peerURLs).joined(separator: " and ")
            throw EnrolmentError("\(occupant.label) has \(urls): use the same ports, or run quorate leave \(occupant.label)")
        }
        // A learner that has never started is left from an interrupted join, and its ID is still unused.
        let state: PodReport.State = .empty(occupant.isLearner && occupant.name.isEmpty ? occupant.id : 0, hasOldData: false)
        return state.hasLost(occupant.id) ? occupant : nil
    }
}

/// The response to a ``TokenRequest``.
public struct TokenOffer: Sendable {
    public let token: JoinToken
    public let lost: MemberRecord?
    /// The cluster's, so that the host can check its own against them before a member is removed.
    public let settings: [String: String]

    public init(token: JoinToken, lost: MemberRecord? = nil, settings: [String: String] = [:]) {
        (self.token, self.lost, self.settings) = (token, lost, settings)
    }

    public init(_ json: JSON) throws(EnrolmentError) {
        self.init(
            token: try JoinToken(parsing: json.text(of: "token")), lost: json["lost"]?.member,
            settings: json["settings"]?.strings ?? [:])
    }

    public var json: JSON {
        .presentFields(["token": .string(token.text), "lost": lost.map(JSON.member), "settings": .strings(settings)])
    }
}
