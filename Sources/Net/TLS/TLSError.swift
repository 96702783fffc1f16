import Host

/// Why a context could not be made, or a connection ended.
public enum TLSError: Error, Equatable, Sendable, CustomStringConvertible {
    case disk(DiskError)
    /// A file does not hold what it should.
    case file(path: String, reason: String)
    /// Settings that contradict each other, or that the library does not know.
    case settings(String)
    /// The handshake failed; the words are those of Go's `crypto/tls`, which operators know from etcd's log.
    case handshake(String)
    /// The other side connected and left before the handshake was done.
    case closedInHandshake
    case handshakeTimedOut
    case tooManyHandshakes
    /// Records after the handshake that break the protocol.
    case broken(String)
    /// The connection ended without close_notify: what was received may not be all that was sent.
    case truncated
    /// More was written before the handshake was done than is kept.
    case tooMuchBeforeHandshake

    public var description: String {
        switch self {
        // As Go writes it: "open /pki/ca.pem: no such file or directory".
        case .disk(let error):
            "\(error.operation) \(error.path): \(error.reason.prefix(1).lowercased())\(error.reason.dropFirst())"
        case .file(let path, let reason): "\(path): \(reason)"
        case .settings(let reason), .handshake(let reason), .broken(let reason): reason
        case .closedInHandshake: "EOF"
        case .handshakeTimedOut: "tls: handshake timed out"
        case .tooManyHandshakes: "tls: too many concurrent handshakes"
        case .truncated: "unexpected EOF"
        case .tooMuchBeforeHandshake: "tls: too much data written before the handshake completed"
        }
    }
}
