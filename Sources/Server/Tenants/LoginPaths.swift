import Bytes

/// Where a login waits in ``TimeShares``. Its name is not proven yet, so it never counts for that user.
///
/// It waits both by what it claims and by where it comes from. A flood delays it only if the flood resembles it in both.
public enum LoginPaths {
    /// - Parameters:
    ///   - host: the name in the connection's certificate, or else its address.
    ///   - client: distinguishes the clients of that host.
    public static func of(name: ByteText, password: ByteText, host: String, client: Int) -> [[Int]] {
        // Too few bits to test guesses against.
        let attempt: Int = password.hashValue & 0xffff
        // The keys of tenants are hashes, so they differ from 0 and 1.
        return [[0, name.hashValue, attempt, host.hashValue], [1, host.hashValue, client, name.hashValue]]
    }
}
