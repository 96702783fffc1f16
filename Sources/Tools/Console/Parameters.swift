import Bytes
import CommandLine
import EtcdAPI
import EtcdClient

/// A failed API call: an HTTP status and a message for the user.
struct APIError: Error, Equatable {
    static var busy: APIError { APIError(503, "the console is handling too many requests") }

    let status: Int
    let message: String
    /// The cluster refused the request for lack of a permission.
    private(set) var isDenial: Bool = false

    init(_ status: Int, _ message: String) {
        self.status = status
        self.message = message
    }

    init(_ failure: ClientFailure) {
        self.init(failure.isRefusal(.compacted) ? 410 : failure.isTemporary ? 503 : 502, failure.description)
        isDenial = failure.isRefusal(.permissionDenied)
    }

    var json: JSON { .fields(["error": .string(message)]) }
}

/// The JSON body of an API call. Keys and values are base64, and 64-bit IDs are hexadecimal strings.
struct Parameters {
    private let json: JSON

    init(_ body: [UInt8]) throws(APIError) {
        do throws(JSONError) { json = try JSON(parsing: body, maximumDepth: 4) } catch { throw APIError(400, error.description) }
    }

    func text(_ name: String) -> String? { json[name]?.string }

    func isOn(_ name: String) -> Bool { json[name]?.bool == true }

    func has(_ name: String) -> Bool { json[name]?.isNull == false }

    func bytes(_ name: String) throws(APIError) -> [UInt8] {
        guard let text = text(name), let bytes = text.isEmpty ? [] : Base64.decodePadded(Array(text.utf8)) else {
            throw APIError(400, "\(name): expected base64")
        }
        return bytes
    }

    func nonEmptyBytes(_ name: String) throws(APIError) -> [UInt8] {
        let bytes = try bytes(name)
        guard !bytes.isEmpty else { throw APIError(400, "the \(name) must not be empty") }
        return bytes
    }

    func revision() throws(APIError) -> Int64 {
        guard let number = json["revision"]?.int64, (0..<Int64.max).contains(number) else {
            throw APIError(400, "revision: expected a number that is not negative")
        }
        return number
    }

    func lease(_ name: String) throws(APIError) -> Int64 {
        guard let id = text(name).flatMap({ UInt64($0, radix: 16) }) else { throw APIError(400, "\(name): expected a lease ID") }
        return Int64(bitPattern: id)
    }
}

extension JSON {
    /// JSON has no infinity and no NaN, but metrics do.
    static func measurement(_ number: Double?) -> JSON { number.flatMap { $0.isFinite ? .double($0) : nil } ?? .null }

    /// The standard alphabet with padding, as in the parameters.
    static func base64(_ bytes: [UInt8]) -> JSON {
        var writer = ByteWriter()
        bytes.withBytes { Base64.encode($0, into: &writer) }
        return .string(String(decoding: writer.array(), as: UTF8.self))
    }

    static func strings(_ texts: [String]) -> JSON { .array(texts.map { .string($0) }) }

    static func lease(_ id: Int64) -> JSON { id == 0 ? .null : .string(hexadecimal(UInt64(bitPattern: id), width: 16)) }
}

extension ClusterClient {
    func call<Request: ClientRequest>(_ request: Request) throws(APIError) -> Request.Response {
        do throws(ClientFailure) { return try ask(request) } catch { throw APIError(error) }
    }
}
