import Balancing
import Bytes
import EtcdAPI
import Host
import Synchronization

/// The newest state that a client has seen, and at which member.
///
/// One member never shows a client an older state than before, but another member may not have applied the same entries yet.
/// An HTTP/2 connection has its own. Clients of HTTP/1.1 spread their requests over connections, so they all share one.
public final class RevisionFloor: Sendable {
    private let newest: Mutex<NewestState> = Mutex(NewestState())

    public init() {}

    func note(_ seen: ResponseHeader, from id: EndpointID, isWrite: Bool, at now: Instant) {
        newest.withLock { $0.note(seen, from: id, isWrite: isWrite, at: now) }
    }

    func recent(at now: Instant) -> (header: ResponseHeader, endpoint: EndpointID)? { newest.withLock { $0.recent(at: now) } }
}

private struct NewestState {
    /// A healthy member has caught up after this time. An older revision may also be from before a restore.
    private static let lifetime = Instant.Span.seconds(1)

    private var header = ResponseHeader()
    private var endpoint: EndpointID?
    private var time = Instant(nanoseconds: 0)

    /// - Parameter isWrite: Leases and members change without a new revision.
    mutating func note(_ seen: ResponseHeader, from id: EndpointID, isWrite: Bool, at now: Instant) {
        let isNewer = seen.revision > header.revision || seen.clusterId != header.clusterId
        // Responses about members carry no revision.
        guard isNewer || (isWrite && (seen.revision == header.revision || seen.revision == 0)) else {
            if seen.revision > 0, seen.revision < header.revision, now - time >= Self.lifetime { header = seen }
            return
        }
        if isNewer { header = seen }
        (endpoint, time) = (id, now)
    }

    func recent(at now: Instant) -> (header: ResponseHeader, endpoint: EndpointID)? {
        guard let endpoint, now - time < Self.lifetime else { return nil }
        return (header, endpoint)
    }
}

extension ResponseHeader {
    /// From the beginning of a framed response; nil if the header does not come first.
    init?(beginning bytes: UnsafeRawBufferPointer) {
        guard bytes.first == 0 else { return nil }
        var reader = ByteReader(bytes.withoutPrefix)
        guard let tag = try? reader.nextTag(), tag.field == 1, let encoded = try? reader.borrowedBytes(tag) else { return nil }
        try? self.init(decoding: encoded)
    }

    /// The revision that `other`'s member has yet to reach; 0 if this header says nothing about it.
    func revision(owedBy other: ResponseHeader) -> Int64 {
        clusterId == other.clusterId && memberId != other.memberId ? revision : 0
    }
}
