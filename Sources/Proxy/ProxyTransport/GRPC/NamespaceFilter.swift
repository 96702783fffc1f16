import Budget
import Bytes
import EtcdAPI
import Forwarding
import GRPC
import HTTP

/// Applies a namespace to the bytes of one gRPC call. A message's length precedes it, so each is buffered until it is complete.
///
/// Without a namespace it only decompresses the requests of a watch, which the proxy has to read.
final class NamespaceFilter {
    private let namespace: KeyNamespace?
    private let procedure: Procedure
    private let account: ClientAccount
    private let acceptsGzip: Bool
    private var requests = MessageSplitter(limit: KeyNamespace.maximumRequestBytes, acceptsCompressed: true)
    private var responses: MessageSplitter

    /// nil for a call without keys.
    init?(_ namespace: KeyNamespace?, _ procedure: Procedure?, _ client: HTTP2Stream) {
        guard let procedure, KeyNamespace.treatment(of: procedure) == .rewritten, let account = client.session?.connection.account
        else {
            return nil
        }
        self.namespace = namespace
        self.procedure = procedure
        self.account = account
        acceptsGzip = client.header("grpc-encoding")?.matches("gzip") ?? false
        responses = MessageSplitter(limit: account.longestRewrittenResponse)
    }

    var rewritesResponses: Bool { namespace != nil }
    var keptBytes: Int { requests.keptBytes + responses.keptBytes }

    /// Appends the messages that `bytes` complete.
    func request(_ bytes: UnsafeRawBufferPointer, isLast: Bool = false, into output: inout ByteWriter) throws(GRPCStatus) {
        var failure: GRPCStatus?
        do throws(MessageSplitter.Problem) {
            try requests.take(bytes) { message in
                guard failure == nil else { return }
                do throws(GRPCStatus) { try rewrite(request: message, into: &output) } catch { failure = error }
            }
        } catch {
            throw error == .tooLong ? GRPCStatus(.tooLarge) : Self.unknownEncoding
        }
        if let failure { throw failure }
        if isLast, requests.keptBytes > 0 { throw GRPCStatus(.unknown, "unexpected EOF") }
    }

    private static let unknownEncoding = GRPCStatus(.unimplemented, "quorate proxy: only gzip is supported for this call")

    private func rewrite(request message: UnsafeRawBufferPointer, into output: inout ByteWriter) throws(GRPCStatus) {
        guard output.count <= KeyNamespace.maximumRequestBytes else { throw GRPCStatus(.tooLarge) }
        guard message.first != 0 else { return try rewrite(plain: message.withoutPrefix, into: &output) }
        guard acceptsGzip else { throw Self.unknownEncoding }
        let plain: [UInt8]
        do { plain = try Gzip.unpack(message.withoutPrefix, atMost: KeyNamespace.maximumRequestBytes) } catch {
            throw error.status(limit: KeyNamespace.maximumRequestBytes)
        }
        try plain.withBytes { (bytes) throws(GRPCStatus) in try rewrite(plain: bytes, into: &output) }
    }

    private func rewrite(plain message: UnsafeRawBufferPointer, into output: inout ByteWriter) throws(GRPCStatus) {
        guard let namespace else { return output.framed { $0.append(message) } }
        do throws(KeyNamespace.Problem) {
            try output.framed { (output) throws(KeyNamespace.Problem) in
                try namespace.rewrite(request: message, of: procedure, into: &output)
            }
        } catch {
            throw GRPCStatus(error)
        }
    }

    /// Appends the messages that `bytes` complete. The caller charges ``keptBytes``.
    func response(_ bytes: UnsafeRawBufferPointer, into output: inout ByteWriter) throws(GRPCStatus) {
        guard account.admitsRewriting(responses.keptBytes) else { throw .overBudget }
        var failure: KeyNamespace.Problem?
        do throws(MessageSplitter.Problem) {
            try responses.take(bytes) { message in
                guard failure == nil else { return }
                do throws(KeyNamespace.Problem) {
                    try output.framed { (output) throws(KeyNamespace.Problem) in
                        try namespace?.rewrite(response: message.withoutPrefix, of: procedure, into: &output)
                    }
                } catch { failure = error }
            }
        } catch {
            throw error == .tooLong ? GRPCStatus(.resourceExhausted, ClientAccount.rewrittenResponseText) : Self.unknownEncoding
        }
        if let failure { throw GRPCStatus(failure) }
    }

    /// Another member will respond.
    func forgetResponse() { responses.takeKept { _ in } }
}

extension GRPCStatus {
    fileprivate init(_ problem: KeyNamespace.Problem) { self.init(problem.status.code, problem.status.message) }
}

extension ClientAccount {
    static let rewrittenResponseText = "quorate proxy: the response is too large for a namespace: set a limit"

    /// It is in memory twice for a moment.
    var longestRewrittenResponse: Int { budget.total / 4 }

    /// Whether a response of which `bytes` are buffered, and charged, may grow. As for other responses, its own bytes do not count against the
    /// connection's allowance.
    func admitsRewriting(_ bytes: Int) -> Bool {
        guard bytes > HTTP2Limits.smallBytes, bytes > longestRewrittenResponse || !allows(held - bytes) else { return true }
        report(.refused, cause: "responses")
        return false
    }
}
