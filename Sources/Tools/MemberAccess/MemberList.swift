import Bytes
import Enrolment

/// The membership, as the member on this host knows it.
public struct MemberList {
    public struct Entry {
        public let id: String
        public let name: String
        public let isLearner: Bool
        public let clientURLs: [String]
        /// Empty from earlier releases.
        public let peerURLs: [String]

        public var label: String { name.isEmpty ? id : name }
    }

    public let ownID: String
    public let members: [Entry]

    public var own: Entry? { members.first { $0.id == ownID } }

    init(_ json: JSON) {
        ownID = json.text(of: "id")
        members = (json["members"]?.array ?? []).map {
            Entry(
                id: $0.text(of: "id"), name: $0.text(of: "name"), isLearner: $0["learner"]?.bool == true,
                clientURLs: $0.texts(of: "clientURLs"), peerURLs: $0.texts(of: "peerURLs"))
        }
    }
}
