import Bytes
import Glibc
import Host

/// A file whose first line is a password.
public struct PasswordFile: Sendable {
    public struct ReadError: Error, CustomStringConvertible {
        public let description: String
    }

    public let path: String

    /// A bare name refers to the unit's `LoadCredential=` of that name, if there is one.
    public init(_ name: String) {
        let credential: String? = getenv("CREDENTIALS_DIRECTORY").map { String(cString: $0) + "/" + name }
        path = credential.flatMap { !name.contains("/") && access($0, F_OK) == 0 ? $0 : nil } ?? name
    }

    /// - Parameter waits: whether to wait for the writer of a named pipe.
    public func read(waits: Bool = true) throws(ReadError) -> [UInt8] {
        var bytes: [UInt8]
        do { bytes = try SmallFile.contents(path, waits: waits) } catch {
            throw ReadError(description: "\(path): \(error.reason)")
        }
        do { bytes = try TextLines.utf8(bytes) } catch {
            // A password need not be UTF-8, but a zero byte indicates UTF-32 or damaged UTF-16.
            if bytes.contains(0) { throw ReadError(description: "\(path): \(error)") }
            if bytes.starts(with: [0xEF, 0xBB, 0xBF]) { bytes.removeFirst(3) }
        }
        guard let line = TextLines.split(bytes).first, !line.isEmpty else { throw ReadError(description: "\(path) is empty") }
        return Array(line)
    }
}
