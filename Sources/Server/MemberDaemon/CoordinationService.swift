import ClientAPI
import Configuration
import HTTP
import Member
import MemberControl
import Raft
import Records

/// The peer routes by which members coordinate promotions, restarts and removals. Status 200 grants a request, and 409 defers it, with an
/// ``Obstacle`` as the body.
struct CoordinationService {
    static let promotionPath: String = "/members/auto-promote"
    static let twoVotersQuery: String = "allow-two-voters"
    static let permitPath: String = "/members/restart-permit"
    static let drainPath: String = "/members/drain"
    static let defragmentationPath: String = "/members/defragmentation"
    static let headroomPath: String = "/members/headroom"
    private static let zoneField: String = "x-quorate-zone"

    let member: LoopMember

    /// The header fields of a request.
    static func identity(_ settings: MemberSettings) -> [HTTPField] {
        [.clusterID(settings.clusterID), HTTPField("x-server-from", MemberIdentity.text(settings.memberID))]
            + (settings.zone.isEmpty ? [] : [HTTPField(zoneField, settings.zone)])
    }

    static func answer(in response: HTTPResponse) -> MemberAnswer {
        switch response.status {
        case 200: .done
        case 404: .deferred(.unsupported)
        // A later release may know further obstacles.
        case 409: .deferred(Obstacle(rawValue: response.text) ?? .quorum)
        default: .refused(.noLeader)
        }
    }

    func autoPromote(_ exchange: HTTPExchange, _ sender: MemberID) {
        submit(.autoPromote(sender, allowsTwoVoters: exchange.request.query == Self.twoVotersQuery), exchange)
    }

    /// nil unless the request names a member of this cluster.
    func sender(of request: HTTPRequest) -> MemberID? {
        let status = member.port.published.status
        guard request.first("x-etcd-cluster-id") == MemberIdentity.text(status.clusterID),
            let id = request.first("x-server-from").flatMap({ MemberIdentity.parse($0) }),
            status.membership.members.contains(where: { $0.id == id })
        else { return nil }
        return id
    }

    func learnZone(from request: HTTPRequest) {
        let zone = request.first(Self.zoneField) ?? ""
        guard let id = sender(of: request), MemberZone.isValid(zone), member.port.published.status.zones[id] ?? "" != zone
        else { return }
        member.submit(.learnZones([id: zone])) { _ in }
    }

    func submit(_ command: MemberCommand, _ exchange: HTTPExchange) {
        member.submit(command) { answer in
            switch answer {
            case .deferred(let obstacle): exchange.respond(status: 409, text: obstacle.rawValue)
            case .refused(let error): exchange.respond(status: 503, text: error.message + "\n")
            default: exchange.respond(status: 200)
            }
        }
    }
}
