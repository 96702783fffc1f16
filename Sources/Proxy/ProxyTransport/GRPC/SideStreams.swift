import Balancing
import Budget
import Bytes
import EtcdAPI
import Forwarding
import GRPC
import HTTP

/// The upstream stream of a ``SharedWatch``. It is read as fast as it comes: slow clients leave the watch instead of slowing it.
final class SharedWatchStream: SideStream, HTTP2ResponseReceiver, EndpointUser {
    private let account: ClientAccount
    private let watch: SharedWatch
    private let link: UpstreamLink
    private var stream: HTTP2ClientStream?
    private var charge = Charge()

    init?(_ watch: SharedWatch, _ route: Upstreams.Route, _ account: ClientAccount) {
        self.account = account
        self.watch = watch
        link = route.link
        stream = route.link.connection.open(self) { head in
            head.beginCall(of: .watch, to: route.pool)
            head.append(GRPCStream.clientKey, ConnectionInfo.newLabel())
            for field in watch.credentials.fields {
                field.name.withUnsafeBytes { name in field.value.withUnsafeBytes { head.append(name, $0.withoutOuterBlanks) } }
            }
        }
        guard stream != nil else { return nil }
    }

    func send(_ messages: UnsafeRawBufferPointer) { stream?.write(messages) }

    func close() {
        stream.take()?.abandon()
        charge.set(0, on: account)
    }

    func responseBegan(_ stream: HTTP2ClientStream) { stream.widenWindow() }

    func responseBody(_ bytes: UnsafeRawBufferPointer, on stream: HTTP2ClientStream) {
        stream.credit(bytes.count)
        link.watchTraffic.received(bytes.count)
        watch.fromMember(bytes)
        if !account.admits(bytes.count) { watch.shedResponse() }
        if self.stream != nil { charge.set(watch.keptBytes, on: account) }
    }

    func outputDrained(_ stream: HTTP2ClientStream) {}
    func responseEnded(_ stream: HTTP2ClientStream) { watch.end() }
    func streamClosed(_ stream: HTTP2ClientStream, _ end: ClientStreamEnd) { watch.end() }
    func endpointLeft(_ reason: LeaveReason) { watch.endpointLeft(reason) }
    func memberIsLeaving() { watch.memberIsLeaving() }
}

/// The stream that a ``WatchStream`` is moving to.
final class SuccessorStream: SideStream, HTTP2ResponseReceiver, EndpointUser {
    private let watch: WatchStream
    private let afterBody: () -> Void
    var opened: (stream: HTTP2ClientStream, route: Upstreams.Route)?

    init(_ watch: WatchStream, afterBody: @escaping () -> Void) {
        self.watch = watch
        self.afterBody = afterBody
    }

    func send(_ messages: UnsafeRawBufferPointer) { opened?.stream.write(messages) }
    func close() { opened.take()?.stream.abandon() }

    func responseBegan(_ stream: HTTP2ClientStream) {}

    func responseBody(_ bytes: UnsafeRawBufferPointer, on stream: HTTP2ClientStream) {
        stream.credit(bytes.count)
        watch.fromSuccessor(bytes)
        afterBody()
    }

    func outputDrained(_ stream: HTTP2ClientStream) {}
    func responseEnded(_ stream: HTTP2ClientStream) { watch.successorEnded() }
    func streamClosed(_ stream: HTTP2ClientStream, _ end: ClientStreamEnd) { watch.successorEnded() }
    func endpointLeft(_ reason: LeaveReason) { watch.successorEnded() }
    func memberIsLeaving() { watch.successorEnded() }
}
