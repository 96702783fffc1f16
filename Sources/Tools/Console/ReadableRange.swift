import Bytes
import EtcdAPI
import EtcdClient
import TLS

/// A range of keys that a role may read.
struct ReadableRange: Hashable {
    let key: [UInt8]
    /// One zero byte means no end.
    let end: [UInt8]

    /// Nil unless the permission allows reading at least one key.
    init?(_ permission: Permission) {
        key = permission.key.isEmpty ? [0] : permission.key
        end = permission.rangeEnd.isEmpty ? permission.key + [0] : permission.rangeEnd
        guard [.read, .readwrite].contains(permission.permType), !permission.key.isEmpty || !permission.rangeEnd.isEmpty,
            ends(after: key)
        else { return nil }
    }

    func ends(after other: [UInt8]) -> Bool { end == [0] || other.lexicographicallyPrecedes(end) }

    var json: JSON {
        if end == key + [0] { return .fields(["key": .base64(key)]) }
        if end == prefixRange(key).end { return .fields(["prefix": .base64(key)]) }
        return .fields(["from": .base64(key), "to": end == [0] ? nil : .base64(end)])
    }
}

extension ClusterClient {
    /// The ranges that this client's user may read, sorted by their first key. Every user may read its own roles, given a quorum.
    func readableRanges() throws(APIError) -> [ReadableRange] {
        let certified: String? = try? TLSPeerIdentity(certificateFile: settings.security.certificateFile).commonName
        let user: ByteText = settings.user.isEmpty ? ByteText(certified ?? "") : settings.user
        var ranges: Set<ReadableRange> = []
        do throws(ClientFailure) {
            for role in try ask(AuthUserGetRequest(name: user)).roles {
                ranges.formUnion(try ask(AuthRoleGetRequest(role: role)).perm.compactMap(ReadableRange.init))
            }
        } catch { throw APIError(502, "permission denied, and the user's roles cannot be read: \(error)") }
        return ranges.sorted { $0.key.lexicographicallyPrecedes($1.key) }
    }
}
