import Authentication
import LinuxHost

enum ClearPasswords {
    /// Hashes passwords that members of etcd 3.4 write into the log as they are. It takes the member's thread some 50 ms, as it takes theirs.
    static func hasher(cost: Int) -> @Sendable ([UInt8]) -> [UInt8]? {
        { password in
            let salt = (0..<2).flatMap { _ in withUnsafeBytes(of: SystemRandom.number()) { Array($0) } }
            // Nobody can log in here with a zero byte, and what is before it must not be enough.
            let text = password.contains(0) ? salt.map { $0 | 1 } : Array(password.prefix(PasswordHash.longestPassword))
            return PasswordHash.make(text, cost: cost, salt: salt)
        }
    }
}
