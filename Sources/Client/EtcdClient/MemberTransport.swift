import Addresses
import HTTP
import NIOCore
import Synchronization
import TLS

/// TLS towards members. A context costs memory, the system's authorities above all, and so is made when the first secure endpoint
/// turns up; when the operator gave files or secure endpoints, ``prepare()`` makes it at once to find out what is wrong with them.
public final class MemberTransport: Sendable {
    private let settings: TLSClientSettings
    private let http2Protocols: [String]
    private let forHTTP2 = Mutex<TLSClientContext?>(nil)
    private let forHTTP1 = Mutex<TLSClientContext?>(nil)

    /// - Parameter waitsForStart: its HTTP/2 connections wait for a member that is starting, instead of being refused with the reason.
    public init(_ settings: TLSClientSettings, waitsForStart: Bool = true) {
        self.settings = settings
        http2Protocols = waitsForStart ? ["h2"] : ["h2", ClientHelloPreview.commandMark]
    }

    public func prepare() throws(TLSError) { _ = try context(forHTTP2, http2Protocols) }

    public func http2(_ host: String) -> ClientTransportSecurity {
        { [self] channel in
            try channel.pipeline.syncOperations.addHandler(context(forHTTP2, http2Protocols).makeHandler(host: host))
        }
    }

    /// nil for an endpoint without TLS.
    public func http1(_ address: EndpointAddress) -> ClientTransportSecurity? {
        guard address.isSecure else { return nil }
        return { [self] channel in
            try channel.pipeline.syncOperations.addHandler(context(forHTTP1, ["http/1.1"]).makeHandler(host: address.host))
        }
    }

    /// Reads the files again; why they cannot be used, if they cannot.
    public func reload() -> String? {
        [forHTTP2.withLock { $0 }?.reload(), forHTTP1.withLock { $0 }?.reload()].compactMap { $0 }.first.map { "\($0)" }
    }

    private func context(_ place: borrowing Mutex<TLSClientContext?>, _ names: [String]) throws(TLSError) -> TLSClientContext {
        try place.withLock { (made: inout sending TLSClientContext?) throws(TLSError) -> TLSClientContext in
            if let made { return made }
            var settings = settings
            settings.applicationProtocols = names
            let fresh = try TLSClientContext(settings)
            made = fresh
            return fresh
        }
    }
}
