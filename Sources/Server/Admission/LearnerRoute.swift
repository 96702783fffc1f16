import Bytes
import ClientAPI
import Enrolment
import HTTP
import Member
import Records

/// The control socket's route by which `quorate recover` and `restore` add the other members to the new cluster.
public enum LearnerRoute {
    /// `POST /v1/learner` takes a member's record. Status 503 means that the request should be repeated.
    public static func add(_ exchange: HTTPExchange, _ link: LoopMember) {
        guard let member = try? MemberRecord(decodingJSON: exchange.request.body), member.isLearner, member.id != 0 else {
            return exchange.respond(status: 400, error: "the request does not describe a learner")
        }
        let control = MembershipControl(link, on: exchange.connection.eventLoop)
        exchange.respondLater {
            let id: UInt64? = try control.seat(SeatRequest(.command, old: nil, new: member.id, peerURLs: member.peerURLs))
            guard id == member.id else {
                throw EnrolmentError("another learner has the address \(member.peerURLs.joined(separator: ","))")
            }
            return .object([])
        }
    }
}
