import Bytes

/// An administrative action that is not a gRPC call, as the audit log records it.
public struct AuditedAction: Sendable {
    /// The route of the member's control socket that takes ``request``.
    public static let controlPath: String = "/v1/audit"
    private static let longestText: Int = 256
    private static let mostDetails: Int = 32

    public let method: String
    public var user: String = ""
    public var certificate: String = ""
    public var address: String = "local"
    public var details: [String: String]
    /// nil if it has succeeded.
    public var error: String?

    public init(_ method: String, _ details: [String: String] = [:], error: String? = nil) {
        (self.method, self.details, self.error) = (method, details, error)
    }

    /// A command on this host.
    public init(command: String, user: String, _ details: [String: String], error: String?) {
        self.init(Self.commandPrefix + command, details, error: error)
        self.user = user
    }

    private static let commandPrefix: String = "Command/"

    /// Only commands can be reported, so that no request can forge the line of a call.
    public init?(request: JSON) {
        guard let method = request["method"]?.string, method.hasPrefix(Self.commandPrefix) else { return nil }
        self.init(method, request["details"]?.strings ?? [:], error: request["error"]?.string)
        user = request["user"]?.string ?? ""
    }

    public var request: JSON { json(at: .now()) }

    public func line(at time: WallTime) -> [UInt8] { json(at: time).bytes(escaping: .minimal) + [UInt8(ascii: "\n")] }

    private func json(at time: WallTime) -> JSON {
        let listed: [JSON.Field] = details.sorted { $0.key < $1.key }.prefix(Self.mostDetails).map {
            JSON.Field(Self.cut($0.key), .string(Self.cut($0.value)))
        }
        return .presentFields([
            "time": .string(time.text), "user": .string(Self.cut(user)), "certificate": .string(Self.cut(certificate)),
            "address": .string(address), "method": .string(Self.cut(method)), "details": listed.isEmpty ? nil : .object(listed),
            "result": .string(error == nil ? "OK" : "Unknown"), "error": error.map { .string(Self.cut($0)) },
        ])
    }

    private static func cut(_ text: String) -> String { String(text.unicodeScalars.prefix(longestText)).onOneLine }
}
