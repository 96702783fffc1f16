import Balancing
import Bytes
import EtcdAPI
import Host

@testable import Forwarding

/// A watch loop with its clients. Every upstream stream has a ``ModelMember`` of its own, which may lag.
final class WatchRig: WatchLoopHost {
    final class Upstream: SideStream {
        var member: ModelMember
        var receive: ((UnsafeRawBufferPointer) -> Void)?
        var shared: SharedWatch?

        init(_ member: ModelMember) { self.member = member }

        func send(_ messages: UnsafeRawBufferPointer) {
            for request in try! RelayHarness.messages(Array(messages), WatchRequest.self) { member.receive(request) }
        }
        func close() { receive = nil }

        /// In pieces, as frames would cut them.
        func pass(_ count: Int = .max) {
            for _ in 0..<min(count, member.outgoing.count) {
                let bytes = RelayHarness.framed(member.outgoing.removeFirst())
                for start in stride(from: 0, to: bytes.count, by: 10_000) {
                    bytes[start..<min(start + 10_000, bytes.count)].withUnsafeBytes { receive?($0) }
                }
            }
        }
    }

    final class Client: WatchTransport {
        unowned let rig: WatchRig
        let call: Call
        var stream: WatchStream!
        var upstream: Upstream!
        var isSlow = false
        var sharesConnection = true
        private(set) var ending: Call.Ending?
        private(set) var told: [WatchResponse] = []
        private var splitter = MessageSplitter(limit: .max)

        init(_ rig: WatchRig) {
            self.rig = rig
            call = Call(rig.balancer, rig.tokens)
        }

        var isClientWaiting: Bool { true }
        var deadline: Instant? { nil }
        var canMove: Bool { stream.canMove }
        func sendRequest() { stream.memberChanged() }
        func releaseStream(_ state: Call.StreamState) { upstream.close() }
        func forgetResponse() {}
        func end(_ ending: Call.Ending) { self.ending = ending }
        func sendToMember(_ bytes: UnsafeRawBufferPointer) { upstream.send(bytes) }
        func isBacklogged(over bytes: Int) -> Bool { isSlow }
        func requestsWereReleased() {}
        func openSuccessor(at id: EndpointID) -> (any SideStream)? { rig.open(at: id, stream.fromSuccessor) }

        func openStream(at id: EndpointID) -> Bool {
            upstream = rig.open(at: id, stream.fromMember)
            return true
        }

        func promote(_ successor: any SideStream) {
            upstream = successor as? Upstream
            upstream.receive = stream.fromMember
            sharesConnection = !stream.needsOwnConnection
        }

        func sendToClient(_ bytes: UnsafeRawBufferPointer) {
            var whole: [WatchResponse] = []
            try! splitter.take(bytes) { whole.append(try! WatchResponse(decoding: $0.withoutPrefix)) }
            told += whole
        }

        func send(_ request: WatchRequest.RequestUnion) {
            RelayHarness.framed(WatchRequest(requestUnion: request)).withUnsafeBytes(stream.fromClient)
        }

        func watch(_ key: UInt8, from revision: Int64 = 0, id: Int64 = 0) {
            send(.createRequest(WatchCreateRequest(key: [key], startRevision: revision, watchId: id)))
        }

        func askProgress() { send(.progressRequest(WatchProgressRequest())) }
        func loseMember() { call.streamClosed(Call.Closure(.connectionLost), self) }

        func revisions(_ id: Int64) -> [Int64] {
            told.filter { $0.watchId == id }.flatMap { $0.events.compactMap { $0.kv?.modRevision } }
        }
    }

    let balancer: FakeLoop
    var revision: Int64 = 10
    var compacted: Int64 = 0
    /// Endpoints that refuse the clients' token from now on.
    var refusing: Set<EndpointID> = []
    private(set) lazy var tokens = TokenKeeper(balancer) { _, _, completion in completion(nil) }
    private(set) lazy var loop = WatchLoop(balancer, self, settings, seed: 1)
    var settings = WatchLoop.Settings()
    private(set) var clients: [Client] = []
    private var allUpstreams: [Upstream] = []
    private(set) var counts = (watches: 0, watchers: 0, fallbacks: 0)
    private(set) var rebalances = 0

    init(isQuorate: Bool = true) { balancer = FakeLoop(isQuorate: isQuorate) }

    var upstreams: [Upstream] { allUpstreams.filter { $0.receive != nil } }
    var sharedStreams: [Upstream] { upstreams.filter { $0.shared != nil } }
    var upstreamWatchers: Int { upstreams.reduce(0) { $0 + $1.member.watches.count } }

    func open(at id: EndpointID, _ receive: @escaping (UnsafeRawBufferPointer) -> Void) -> Upstream {
        let upstream = Upstream(ModelMember(revision: revision, compacted: compacted, id: UInt64(allUpstreams.count)))
        if refusing.contains(id) { upstream.member.refusal = .invalidAuthToken }
        upstream.receive = receive
        allUpstreams.append(upstream)
        return upstream
    }

    func openStream(for watch: SharedWatch, at id: EndpointID) -> (any SideStream)? {
        let upstream = open(at: id, watch.fromMember)
        upstream.shared = watch
        return upstream
    }

    func count(sharedWatches: Int, coalescedWatchers: Int, fallbacks: Int) {
        counts = (counts.watches + sharedWatches, counts.watchers + coalescedWatchers, counts.fallbacks + fallbacks)
    }

    func countRebalance() { rebalances += 1 }

    @discardableResult
    func client(_ fields: [String: String] = [:], watching key: UInt8? = 1) -> Client {
        let client = Client(self)
        var credentials = WatchCredentials()
        for (name, value) in fields { credentials.add(Array(name.utf8), Array(value.utf8)) }
        credentials.add(Array("user-agent".utf8), [UInt8(clients.count & 255)])
        client.call.begin(CallKind(.watch), token: fields["token"].flatMap { tokens.token($0.utf8) }, floor: nil)
        client.stream = WatchStream(client.call, loop, client, credentials)
        clients.append(client)
        client.call.start(client, at: balancer.now)
        if let key { client.watch(key) }
        return client
    }

    /// Brings all members to `revision`, and passes messages until none is left.
    func settle(at revision: Int64? = nil) {
        self.revision = revision ?? self.revision
        repeat {
            for upstream in upstreams {
                (upstream.member.revision, upstream.member.compacted) = (self.revision, compacted)
                upstream.member.deliver(limit: .max)
                upstream.pass()
            }
        } while upstreams.contains { !$0.member.outgoing.isEmpty }
    }
}
