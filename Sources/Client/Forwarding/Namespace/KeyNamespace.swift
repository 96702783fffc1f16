import Bytes
import EtcdAPI

/// Confines clients to the keys under one prefix: adds it to every key in a request, and removes it from every key in a response.
public struct KeyNamespace: Sendable {
    public enum Problem: Error, Equatable, Sendable {
        case malformed(DecodeError)
        /// A put, range or delete without a key, which would otherwise name the prefix itself.
        case emptyKey
        case tooLarge
        /// A member has returned a key without the prefix.
        case foreignKey
    }

    /// What a namespace does with a procedure.
    public enum Treatment: Equatable, Sendable {
        /// Its messages have no keys.
        case passed
        case rewritten
        /// It would expose or name keys outside the namespace.
        case refused
    }

    /// Of a request, with its prefixes.
    public static let maximumRequestBytes = 16 << 20
    public static let refusalText = "quorate proxy: this request is not allowed within a namespace"

    public let prefix: [UInt8]
    /// The end of a range that is open at the top.
    private let end: [UInt8]

    /// nil for an empty prefix.
    public init?(_ prefix: [UInt8]) {
        guard !prefix.isEmpty else { return nil }
        self.prefix = prefix
        end = prefixRange(prefix).end
    }

    /// - Parameter procedure: nil for one that this release does not know.
    public static func treatment(of procedure: Procedure?) -> Treatment {
        switch procedure {
        case nil, .maintenanceSnapshot, .authRoleGrantPermission, .authRoleRevokePermission, .activity: .refused
        case .some(let known): RequestLayout(known) == nil && ResponseLayout(known) == nil ? .passed : .rewritten
        }
    }

    public static func rewritesResponses(of procedure: Procedure) -> Bool { ResponseLayout(procedure) != nil }

    // MARK: Requests

    /// Appends the request as a member is to have it.
    public func rewrite(request: UnsafeRawBufferPointer, of procedure: Procedure, into output: inout ByteWriter) throws(Problem) {
        guard let layout = RequestLayout(procedure) else { return output.append(request) }
        try add(to: request, layout, &output, limit: output.count + Self.maximumRequestBytes, depth: 0)
    }

    /// Fields that this release does not know are dropped, because a newer member might take them for keys.
    private func add(
        to message: UnsafeRawBufferPointer, _ layout: RequestLayout, _ output: inout ByteWriter, limit: Int, depth: Int
    ) throws(Problem) {
        guard depth <= 2 * largestTransactionDepth + 2 else { throw .malformed(.invalid("transactions nested too deeply")) }
        // As in any protobuf decoder, the last of several values counts. A key that is absent is empty, and gets the prefix too.
        for number in layout.keys {
            let key = try Self.last(number, in: message)
            if key.isEmpty, depth == 0, layout.requiresKey { throw .emptyKey }
            append(number, key, to: &output)
        }
        if let number = layout.rangeEnd {
            let rangeEnd = try Self.last(number, in: message)
            if rangeEnd.elementsEqual([0]) {
                output.field(number, end)
            } else if !rangeEnd.isEmpty {
                append(number, rangeEnd, to: &output)
            }
        }
        var reader = ByteReader(message)
        while let field = try Self.decoding({ () throws(DecodeError) in try reader.nextField() }) {
            let number = field.tag.field
            if let inner = layout.message(number) {
                let bytes = try Self.decoding(field.bytes)
                try output.message(number) { (output) throws(Problem) in
                    try add(to: bytes, inner, &output, limit: limit, depth: depth + 1)
                }
            } else if number <= layout.lastField, !layout.keys.contains(number), number != layout.rangeEnd {
                output.append(field)
            }
        }
        guard output.count <= limit else { throw .tooLarge }
    }

    private func append(_ number: Int, _ key: UnsafeRawBufferPointer, to output: inout ByteWriter) {
        output.tag(number, .lengthDelimited)
        output.varint(UInt64(prefix.count + key.count))
        output.append(prefix)
        output.append(key)
    }

    private static func last(_ number: Int, in message: UnsafeRawBufferPointer) throws(Problem) -> UnsafeRawBufferPointer {
        try decoding { () throws(DecodeError) in
            var found = UnsafeRawBufferPointer(start: nil, count: 0)
            var reader = ByteReader(message)
            while let field = try reader.nextField() { if field.tag.field == number { found = try field.bytes() } }
            return found
        }
    }

    private static func decoding<Value>(_ body: () throws(DecodeError) -> Value) throws(Problem) -> Value {
        do { return try body() } catch { throw .malformed(error) }
    }

    // MARK: Responses

    /// Appends the response as the client is to have it.
    public func rewrite(response: UnsafeRawBufferPointer, of procedure: Procedure, into output: inout ByteWriter) throws(Problem)
    {
        guard let layout = ResponseLayout(procedure) else { return output.append(response) }
        try strip(response, layout, &output, depth: 0)
    }

    private func strip(_ message: UnsafeRawBufferPointer, _ layout: ResponseLayout, _ output: inout ByteWriter, depth: Int)
        throws(Problem)
    {
        guard depth <= 2 * largestTransactionDepth + 4 else { throw .malformed(.invalid("transactions nested too deeply")) }
        var reader = ByteReader(message)
        while let field = try Self.decoding({ () throws(DecodeError) in try reader.nextField() }) {
            let number = field.tag.field
            guard let content = layout.content(number) else {
                output.append(field)
                continue
            }
            let bytes = try Self.decoding(field.bytes)
            let key = bytes.starts(with: prefix) ? UnsafeRawBufferPointer(rebasing: bytes[prefix.count...]) : nil
            switch content {
            case .message(let inner):
                try output.message(number) { (output) throws(Problem) in try strip(bytes, inner, &output, depth: depth + 1) }
            case .key:
                guard let key else { throw .foreignKey }
                output.field(number, key)
            case .anyKeys: if let key { output.required(number, key) }
            }
        }
    }
}

extension KeyNamespace.Problem {
    /// The response for the client.
    public var status: (code: GRPCCode, message: String) {
        switch self {
        case .emptyKey: (EtcdError.emptyKey.code, EtcdError.emptyKey.message)
        case .tooLarge: (EtcdError.requestTooLarge.code, EtcdError.requestTooLarge.message)
        case .malformed(let error): (.internal, "quorate proxy: malformed message: \(error)")
        case .foreignKey: (.internal, "quorate proxy: the member returned a key outside the namespace")
        }
    }
}
