import Bytes

/// Where a login waits in ``TimeShares``. Its name is not proven yet, so it never counts for that user.
///
/// It waits both by what it claims and by where it comes from. A flood delays it only if the flood resembles it in both.
public enum LoginPaths {
    /// - Parameters:
    ///   - host: the name in the connection's certificate, or else its address.
    ///   - forwardedFor: the header in which a proxy appends its client's address, with a port if calls can share a connection.
    ///     A forged one gains no more than a new connection would.
    public static func of(name: ByteText, password: ByteText, host: String, connection: Int, forwardedFor: String?) -> [[Int]] {
        let client: Substring? = forwardedFor?.split { $0 == "," || $0 == " " }.last
        let origin: [Int] = client.map { [withoutPort($0).hashValue, $0.hashValue] } ?? [connection, 0]
        // Too few bits to test guesses against.
        let attempt: Int = password.hashValue & 0xffff
        // The keys of tenants are hashes, so they differ from 0 and 1.
        return [[0, name.hashValue, attempt, host.hashValue], [1, host.hashValue] + origin + [name.hashValue]]
    }

    private static func withoutPort(_ address: Substring) -> Substring {
        guard address.last != "]", let colon = address.lastIndex(of: ":") else { return address }
        return address[..<colon]
    }
}
