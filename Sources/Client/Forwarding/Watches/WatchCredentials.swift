/// The metadata of a watch stream that may decide what a member shows it. Only streams with equal credentials share watches.
public struct WatchCredentials: Hashable, Sendable {
    public struct Field: Hashable, Sendable {
        public let name: [UInt8]
        public let value: [UInt8]
    }

    /// Every other field counts, because something between the proxy and a member may authorize by it.
    private static let irrelevant = Set(
        [
            "accept-encoding", "client-api-version", "content-length", "content-type", "grpc-accept-encoding", "grpc-encoding",
            "grpc-timeout", "grpc-trace-bin", "host", "te", "traceparent", "tracestate", "user-agent",
        ].map { Array($0.utf8) })

    public private(set) var fields: [Field] = []

    public init() {}

    var hasToken: Bool { fields.contains { $0.name.elementsEqual("token".utf8) || $0.name.elementsEqual("authorization".utf8) } }

    /// Takes one header field of the client's request.
    public mutating func add(_ name: [UInt8], _ value: [UInt8]) {
        if name.first != UInt8(ascii: ":"), !Self.irrelevant.contains(name) { fields.append(Field(name: name, value: value)) }
    }
}
