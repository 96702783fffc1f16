import Bytes
import EtcdAPI

// What a ``Call`` needs to know of the responses of a member's JSON gateway.

extension ResponseHeader {
    /// From the beginning of a unary response; nil if the header does not come first.
    public init?(beginningJSON text: UnsafeRawBufferPointer) {
        var scanner: JSONScanner = JSONScanner(text)
        guard scanner.take(UInt8(ascii: "{")), (try? scanner.string()) == Array("header".utf8), scanner.take(UInt8(ascii: ":"))
        else {
            return nil
        }
        let start: Int = scanner.position
        guard (try? scanner.skipValue(depth: 0)) != nil, let json = try? JSON(parsing: Array(text[start..<scanner.position]))
        else {
            return nil
        }
        func number(_ name: String) -> UInt64 { json[name]?.string.flatMap { UInt64($0) } ?? 0 }
        self.init(
            clusterId: number("cluster_id"), memberId: number("member_id"), revision: Int64(clamping: number("revision")),
            raftTerm: number("raft_term"))
    }
}

extension Call.MemberError {
    /// From the body of an error, or the last line of a stream, in the form of any release.
    init?(json text: [UInt8]) {
        guard let json = try? JSON(parsing: text) else { return nil }
        let error: JSON = json["error"].flatMap { $0.string == nil ? $0 : nil } ?? json
        guard let code = (error["grpc_code"] ?? error["code"])?.int64.flatMap({ GRPCCode(rawValue: Int($0)) }) else { return nil }
        // A member that stops cancels the gateway's call. The client cannot have done so while it waits for the response.
        self.init(code == .cancelled ? .unavailable : code, (error["message"] ?? error["error"])?.string ?? "")
    }

    /// nil for a success, and for an error that says nothing about the member.
    public init?(status: Int, body: [UInt8]) {
        let unavailable: Self? = status == 502 || status == 503 ? Self(.unavailable, "HTTP status \(status)") : nil
        guard status >= 400, let error = Self(json: body) ?? unavailable else { return nil }
        self = error
    }

    /// The last line of a stream that ends with Unavailable, with the fields of both versions of the gateway.
    public var streamLine: [UInt8] {
        let code: JSON = .integer(UInt64(code.rawValue))
        let fields: [(String, JSON)] = [
            ("grpc_code", code), ("http_code", .integer(503)), ("code", code), ("message", .string(message)),
            ("http_status", .string("Service Unavailable")),
        ]
        return JSON.object([JSON.Field("error", .object(fields.map { JSON.Field($0, $1) }))]).bytes()
    }
}
