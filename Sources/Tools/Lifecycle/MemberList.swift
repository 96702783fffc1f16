import Bytes
import CommandLine
import Enrolment
import LocalHost

/// The membership, as the member on this host knows it.
struct MemberList {
    struct Entry {
        let id: String
        let name: String
        let isLearner: Bool
        let clientURLs: [String]
        /// Empty from earlier releases.
        let peerURLs: [String]
    }

    let ownID: String
    let members: [Entry]

    var own: Entry? { members.first { $0.id == ownID } }

    /// nil if the member is not running.
    init?(_ member: LocalMember) throws(CommandFailure) {
        guard case .response(let status, let json) = try member.exchange("/v1/members", .object([]), timeoutSeconds: 30) else {
            return nil
        }
        guard status != 404 else { throw CommandFailure("the running member is an older release: run quorate restart first") }
        guard status == 200 else { throw CommandFailure(json.text(of: "error")) }
        ownID = json.text(of: "id")
        members = (json["members"]?.array ?? []).map {
            Entry(
                id: $0.text(of: "id"), name: $0.text(of: "name"), isLearner: $0["learner"]?.bool == true,
                clientURLs: $0.texts(of: "clientURLs"), peerURLs: $0.texts(of: "peerURLs"))
        }
    }
}
