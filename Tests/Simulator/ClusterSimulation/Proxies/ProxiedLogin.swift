import EtcdAPI
import Forwarding
import Host

/// A client that reads through a proxy with a simple token, which each endpoint expires separately. It sometimes pauses for longer than the TTL.
final class ProxiedLogin {
    private let proxy: SimulatedProxy
    private var token: [UInt8]?
    private var call: SimulatedUnaryCall?
    private var lastUse = Instant(nanoseconds: 0)
    private var nextUse = Instant(nanoseconds: 0)

    /// The longest that a request of a call that has ended can still be on its way, apart from a silent endpoint.
    private static let transit = Instant.Span.milliseconds(200)

    init(_ proxy: SimulatedProxy) { self.proxy = proxy }

    func tick(_ random: inout SeededRandom) throws {
        guard call == nil, proxy.now >= nextUse else { return }
        if let token, proxy.lastPresentation(of: token) > lastUse + Self.transit {
            throw Violation("proxy-token", "a token is presented to a member although its client does not use it")
        }
        let token = token ?? proxy.logIn()
        self.token = token
        nextUse = proxy.now + .seconds(Int.random(in: 0..<12, using: &random) == 0 ? 6 : Int64.random(in: 0...2, using: &random))
        let began = proxy.now
        let holders = proxy.servingUpstreams.filter { $0.expiry(of: token) > began }
        var kind = CallKind(.kvRange)
        kind.balancing = .serializableRead
        let request = RangeRequest(key: ProxyWorkload.key, serializable: true)
        call = SimulatedUnaryCall(proxy, kind, .range(request), token: token) { [unowned self] end in
            let hasMetFailure = call.take()?.hasMetFailure ?? true
            lastUse = proxy.now
            guard case .failed(let error) = end, error.code == .unauthenticated else { return }
            self.token = nil
            let holder = proxy.servingUpstreams.first { upstream in
                holders.contains { $0 === upstream } && upstream.expiry(of: token) > proxy.now
            }
            if let holder, !hasMetFailure {
                throw Violation("proxy-token", "a token is refused although \(holder.address) accepts it")
            }
        }
        call?.begin()
    }
}
