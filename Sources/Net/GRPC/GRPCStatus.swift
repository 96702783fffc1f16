import Budget
import Bytes
import HTTP

/// How a call ended: a code, and a text for people (and, with etcd, for clients that compare it).
public struct GRPCStatus: Error, Equatable, Sendable {
    public var code: GRPCCode
    public var message: String
    public init(_ code: GRPCCode, _ message: String = "") {
        self.code = code
        self.message = message
    }

    public static let ok = GRPCStatus(.ok)
    /// The request does not fit into the connection's allowance, and has had no effect.
    public static let overBudget = GRPCStatus(.resourceExhausted, "grpc: " + ClientAccount.refusalText)
}

extension GRPCStatus {
    /// The message as the `grpc-message` field carries it: everything but printable ASCII, and "%" itself, percent-encoded
    /// (gRPC over HTTP/2, "Percent-Encoded"). So is a space at either end, which no field value may have (RFC 9113, section 8.2.1).
    /// One that quotes something long is cut off: from 8 KiB of trailers on, clients give up the call without looking at them.
    public var encodedMessage: String {
        let longest = 7_000
        func isPlain(_ byte: UInt8) -> Bool { (0x20...0x7e).contains(byte) && byte != UInt8(ascii: "%") }
        let space = UInt8(ascii: " ")
        let isShort = message.utf8.count <= longest
        if isShort, message.utf8.allSatisfy(isPlain), message.utf8.first != space, message.utf8.last != space { return message }
        let bytes = Array(message.utf8)
        var encoded: [UInt8] = []
        for (index, byte) in bytes.enumerated() {
            guard encoded.count < longest else {
                encoded += Array("...".utf8)
                break
            }
            if isPlain(byte), byte != space || (index > 0 && index < bytes.count - 1) {
                encoded.append(byte)
            } else {
                encoded += PercentEncoding.escape(byte)
            }
        }
        return String(decoding: encoded, as: UTF8.self)
    }
}

extension GRPCStatus {
    /// The status of a response, from its trailers or, when it has none, its header fields; nil without a `grpc-status`.
    public init?(trailers: HeaderBlock, head: HeaderBlock) {
        let block = trailers.first("grpc-status") == nil ? head : trailers
        guard let text = block.first("grpc-status"), let number = Int(String(decoding: text, as: UTF8.self)) else { return nil }
        // A code that nobody has defined means unknown (gRPC, "Status codes and their use").
        self.init(GRPCCode(rawValue: number) ?? .unknown, block.first("grpc-message").map(Self.decodedMessage) ?? "")
    }

    /// Percent-decoded; what is no proper escape stays as it is.
    static func decodedMessage(_ text: UnsafeRawBufferPointer) -> String {
        String(decoding: PercentEncoding.decode(bytes: ArraySlice(text)).bytes, as: UTF8.self)
    }
}

/// The text as Go's `%q` prints it, which grpc-go's messages use for what a client sent.
func quoted(_ bytes: UnsafeRawBufferPointer) -> String {
    GoText.quoted(Array(bytes))
}
