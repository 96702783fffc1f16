import Balancing
import Forwarding
import Host

/// Records where a call went, and how it ended.
final class FakeOwner: CallOwner {
    var opened: [EndpointID] = []
    var ending: Call.Ending?
    var isClientWaiting: Bool { true }
    var deadline: Instant? { nil }
    var canMove = true

    func openStream(at id: EndpointID) -> Bool {
        opened.append(id)
        return true
    }

    func sendRequest() {}
    func releaseStream(_ state: Call.StreamState) {}
    func forgetResponse() {}
    func end(_ ending: Call.Ending) { self.ending = ending }
}
