import Balancing
import Forwarding
import HTTP

// The I/O of a watch stream.
extension StreamExchange: WatchTransport {
    func makeWatch(_ client: HTTP2Stream) -> WatchStream {
        var credentials = WatchCredentials()
        client.head.forEach { credentials.add(Array($0), Array($1)) }
        return WatchStream(call.decisions, call.forwarder.watches, self, credentials)
    }

    func sendToMember(_ bytes: UnsafeRawBufferPointer) { call.upstream?.write(bytes) }

    func isBacklogged(over bytes: Int) -> Bool {
        guard let client = call.client else { return false }
        return client.queuedBytes > bytes || client.isOutputPaused || client.isOverOutputBudget
    }

    func requestsWereReleased() { creditClient() }

    var sharesConnection: Bool { call.route?.link.owner == nil }

    func openSuccessor(at id: EndpointID) -> (any SideStream)? {
        guard let watch else { return nil }
        let successor = SuccessorStream(watch) { [self] in chargeBuffers() }
        call.findDeadline()
        successor.opened = call.openStream(at: id, successor, isOwn: needsOwnConnection)
        return successor.opened == nil ? nil : successor
    }

    func promote(_ successor: any SideStream) {
        guard let (stream, route) = (successor as? SuccessorStream)?.opened.take() else { return }
        call.adopt(stream, route, hasResponseBegun: true)
        stream.handOver(to: self)
    }
}
