import Addresses
import ClusterIdentity
import Enrolment
import Formation
import Member
import Records

@testable import ClusterSimulation

/// What the members of one cluster share outside Raft. `SharingWorld` simulates how it spreads.
final class SharedRecord {
    var record = ClusterRecord()
    var founders: [MemberRecord] = []
    /// The calls of the client's puts.
    var writes: [UInt64] = []
}

/// A join token, as the member that issued it keeps it.
final class Token {
    let issuer: Machine
    let cluster: SharedRecord
    let request: MemberJoinRequest
    var invitation = Invitation(expiry: 0)

    init(_ issuer: Machine, _ cluster: SharedRecord, for host: Machine, replaces: String) {
        (self.issuer, self.cluster) = (issuer, cluster)
        request = MemberJoinRequest(
            secret: [], name: host.name, peerAddress: host.peerAddress, zone: "", replaces: replaces, challenge: "")
    }
}

/// A host, with the files that outlast its commands.
final class Machine {
    /// Where the running command is.
    enum Phase {
        case surveying([PeerSurvey.Response])
        case promising(HostPromise.Bootstrap)
        case bootstrapping
        case requesting(from: Machine)
        case joining(Token)
        case seating(Token, SeatRequest)
        case repairing(ReplacementRecord, SeatRequest)
        case installing(SharedRecord, UInt64)
        case checking
        case starting
        /// For the response with this number.
        case awaiting(Int, steps: Int)
    }

    let name: String
    var promise: HostPromise?
    /// Its certificates, which stay if only the data is lost.
    var cluster: SharedRecord?
    var member: UInt64?
    /// nil until the first start.
    var process: SimulatedMember?
    /// Of a `join` that has not finished.
    var token: Token?
    /// Of a `repair` that has not finished, or whose successor is still to be promoted.
    var replacement: ReplacementRecord?
    var side = 0
    var phase: Phase?
    var hasCheckedBackups = false
    var rejoins = false
    var wasRemoved = false
    var outcome = ""

    init(name: String) { self.name = name }

    var url: String { "https://\(name):2379" }
    var peerAddress: EndpointAddress { EndpointAddress(scheme: .https, host: name, port: 2380) }
    var status: MemberStatus? { process?.published?.status }
    var isServing: Bool { status.map { $0.isReady && $0.hasLeader } ?? false }
    var isVoter: Bool { isServing && status?.membership.members.contains { $0.id == member && !$0.isLearner } == true }
    var report: HostReport? {
        promise.map { HostReport(waitingAt: url, name: name, $0, trace: cluster == nil ? nil : "certificates") }
    }
}
