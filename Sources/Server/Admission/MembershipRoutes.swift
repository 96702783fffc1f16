import Bytes
import ClientAPI
import HTTP
import Member
import Records

/// The control socket's routes for `quorate invite`, `join` and `leave`.
public enum MembershipRoutes {
    /// `POST /v1/members` returns `{"id":…,"members":[{"id":…,"name":…,"learner":…,"clientURLs":[…],"peerURLs":[…]}]}`, as
    /// this member knows them.
    public static func list(_ exchange: HTTPExchange, _ link: LoopMember) {
        let status = link.published.status
        let members = status.membership.members.map { member in
            JSON([
                "id": .string(MemberIdentity.text(member.id)), "name": .string(member.name), "learner": .bool(member.isLearner),
                "clientURLs": .array(member.clientURLs.map(JSON.string)), "peerURLs": .array(member.peerURLs.map(JSON.string)),
            ])
        }
        exchange.respond(
            status: 200, json: JSON(["id": .string(MemberIdentity.text(status.memberID)), "members": .array(members)]))
    }

    /// `POST /v1/leave` takes `{"member":…}`, a name or ID. It returns `{"voters":…}`, the number that remain, or `{"wait":REASON}`
    /// if the request should be repeated.
    public static func leave(_ exchange: HTTPExchange, _ link: LoopMember) {
        link.submit(.leave((try? JSON(parsing: exchange.request.body))?.text(of: "member") ?? "")) { answer in
            guard exchange.isOpen else { return }
            switch answer {
            case .leaveEnded(.removed(let voters)): exchange.respond(status: 200, json: JSON(["voters": .string(String(voters))]))
            case .leaveEnded(.retry(let reason)): exchange.respond(status: 200, json: JSON(["wait": .string(reason)]))
            case .leaveEnded(.refused(let reason)): exchange.respond(status: 403, error: reason)
            case .refused(let error): exchange.respond(status: 200, json: JSON(["wait": .string(error.message)]))
            default: exchange.respond(status: 500, error: "unexpected response from the member")
            }
        }
    }
}
