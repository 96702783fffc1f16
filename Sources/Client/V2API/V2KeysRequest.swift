import Bytes

/// A request for `/v2/keys`.
struct V2KeysRequest {
    enum Method: String {
        case head = "HEAD"
        case get = "GET"
        case put = "PUT"
        case post = "POST"
        case delete = "DELETE"
    }

    /// The longest TTL of a lease.
    static let maximumTTL: UInt64 = 9_000_000_000

    var method: Method
    var path: V2Path
    var value: [UInt8] = []
    var isDirectory: Bool = false
    var ttl: Int64?
    var isRefresh: Bool = false
    var prevExist: Bool?
    /// Empty and 0 match everything.
    var prevValue: [UInt8] = []
    var prevIndex: UInt64 = 0
    var isRecursive: Bool = false
    var needsQuorum: Bool = false
    var omitsNodes: Bool = false
    var waits: Bool = false
    var waitIndex: UInt64 = 0
    var streams: Bool = false

    var isRead: Bool { method == .get || method == .head }

    /// What a write does if it succeeds.
    var action: V2Event.Action {
        let compares: Bool = prevIndex > 0 || !prevValue.isEmpty
        switch method {
        case .get, .head: return .get
        case .delete: return compares ? .compareAndDelete : .delete
        case .post: return .create
        case .put: return prevExist == false ? .create : compares ? .compareAndSwap : prevExist == true ? .update : .set
        }
    }

    /// It writes the same whatever the file has held.
    var overwrites: Bool { action == .set && !isRefresh && !isDirectory }
}

extension V2KeysRequest {
    /// Reports the same one of several errors as etcd.
    init(_ method: Method, _ path: V2Path, _ form: V2Form) throws(V2Error) {
        self.init(method: method, path: path, value: form["value"] ?? [], prevValue: form["prevValue"] ?? [])
        prevIndex = try form.number("prevIndex", .indexIsNoNumber) ?? 0
        waitIndex = try form.number("waitIndex", .indexIsNoNumber) ?? 0
        isRecursive = try form.flag("recursive") ?? false
        // Listings are always sorted.
        _ = try form.flag("sorted")
        waits = try form.flag("wait") ?? false
        isDirectory = try form.flag("dir") ?? false
        needsQuorum = try form.flag("quorum") ?? false
        streams = try form.flag("stream") ?? false
        if waits, method != .get { throw V2Error(.invalidField, "\"wait\" can only be used with GET requests") }
        if form["prevValue"] == [] { throw V2Error(.prevValueRequired, "\"prevValue\" cannot be empty") }
        omitsNodes = try form.flag("noValueOnSuccess") ?? false
        let seconds: UInt64? = form["ttl"] == [] ? nil : try form.number("ttl", .ttlIsNoNumber)
        prevExist = try form.flag("prevExist", isQuoted: false)
        isRefresh = try form.flag("refresh", isQuoted: false) ?? false
        if isRefresh, !value.isEmpty { throw V2Error(.refreshHasValue, "A value was provided on a refresh") }
        if isRefresh, seconds == nil { throw V2Error(.refreshNeedsTTL, "No TTL value set") }
        if seconds ?? 0 > Self.maximumTTL { throw V2Error(.ttlIsNoNumber, "\"ttl\" is above \(Self.maximumTTL)") }
        ttl = seconds.map { Int64($0) }
        // etcd answers a read that needs a quorum at once.
        if needsQuorum { waits = false }
        try path.checkLimits()
    }
}

/// The fields of a query or of a URL-encoded body. Of several with one name, the first counts.
struct V2Form {
    private static let longestName: Int = 16
    private static let mostFields: Int = 256

    private var values: [ByteText: [UInt8]] = [:]

    subscript(name: String) -> [UInt8]? { values[ByteText(name)] }

    mutating func add(_ text: [UInt8]) throws(V2Error) {
        var rest: ArraySlice<UInt8> = text[...]
        while !rest.isEmpty {
            let field: ArraySlice<UInt8> = rest.prefix { $0 != UInt8(ascii: "&") }
            rest = rest.dropFirst(field.count + 1)
            if field.contains(UInt8(ascii: ";")) { throw V2Error(.invalidForm, "invalid semicolon separator in query") }
            let encoded: ArraySlice<UInt8> = field.prefix { $0 != UInt8(ascii: "=") }
            let name: ByteText = ByteText(try Self.unescape(encoded, plusIsSpace: true))
            let value: [UInt8] = try Self.unescape(field.dropFirst(encoded.count + 1), plusIsSpace: true)
            if values[name] == nil, name.bytes.count <= Self.longestName { values[name] = value }
            if values.count > Self.mostFields { throw V2Error(.invalidForm, "more than \(Self.mostFields) fields") }
        }
    }

    static func unescape(_ text: ArraySlice<UInt8>, plusIsSpace: Bool) throws(V2Error) -> [UInt8] {
        let decoded: PercentEncoding.Decoded = PercentEncoding.decode(bytes: text, plusIsSpace: plusIsSpace)
        if let escape = decoded.firstInvalidEscape { throw V2Error(.invalidForm, "invalid URL escape \(GoText.quoted(escape))") }
        return decoded.bytes
    }

    fileprivate func number(_ name: String, _ code: V2Error.Code) throws(V2Error) -> UInt64? {
        guard let text = self[name] else { return nil }
        guard text.allSatisfy({ (0x30...0x39).contains($0) }), let number = UInt64(ByteText(text).description) else {
            throw V2Error(code, "invalid value for \"\(name)\"")
        }
        return number
    }

    fileprivate func flag(_ name: String, isQuoted: Bool = true) throws(V2Error) -> Bool? {
        guard let text = self[name] else { return nil }
        guard let flag = Bool(goText: ByteText(text).description) else {
            throw V2Error(.invalidField, "invalid value for " + (isQuoted ? "\"\(name)\"" : name))
        }
        return flag
    }
}
