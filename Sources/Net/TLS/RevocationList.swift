import Bytes
import Digests

public enum RevocationList {
    /// Equal for files that revoke the same serial numbers, whatever their format and date.
    public static func fingerprint(ofFile path: String) throws(TLSError) -> String {
        let serials: [String] = try CredentialFiles.revokedSerials(path).map { $0.map(GoText.hexadecimal).joined() }.sorted()
        return SHA256.digest(Array(serials.joined(separator: ",").utf8)).map(GoText.hexadecimal).joined()
    }
}
