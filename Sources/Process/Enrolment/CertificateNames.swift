import Bytes
import TLS

/// The names that a member of an adopted cluster has in its certificates, because users, allow lists and clients depend on them.
public struct CertificateNames: Equatable, Sendable {
    public struct Entry: Equatable, Sendable {
        public let commonName: String
        public let hosts: [String]

        public init(commonName: String, hosts: [String]) { (self.commonName, self.hosts) = (commonName, hosts) }
    }

    /// In `pki-dir`. Each member has its own.
    public static let fileName: String = "names.json"

    private let entries: [PKIDirectory.Use: Entry]

    public init(server: Entry, peer: Entry, admin: Entry) { entries = [.server: server, .peer: peer, .admin: admin] }

    /// nil in a cluster that was not adopted.
    public init?(in pki: PKIDirectory) throws {
        let path: String = pki.path + "/" + Self.fileName
        guard PrivateFile.exists(path) else { return nil }
        let text: String = try PrivateFile.read(path)
        let json: JSON? = try? JSON(parsing: Array(text.utf8))
        entries = try PKIDirectory.Use.allCases.reduce(into: [:]) { entries, use in
            guard let entry = json?[use.rawValue], let name = entry["commonName"]?.string else {
                throw EnrolmentError("\(path) is corrupt: it has no commonName for \(use)")
            }
            entries[use] = Entry(commonName: name, hosts: entry.texts(of: "hosts"))
        }
    }

    public var text: String {
        let fields: [JSON.Field] = PKIDirectory.Use.allCases.map {
            let hosts: JSON = .array(self[$0].hosts.map(JSON.string))
            return JSON.Field($0.rawValue, JSON(["commonName": .string(self[$0].commonName), "hosts": hosts]))
        }
        return JSON.object(fields).text() + "\n"
    }

    public subscript(use: PKIDirectory.Use) -> Entry { entries[use] ?? Entry(commonName: "", hosts: []) }

    public func profile(_ use: PKIDirectory.Use, member name: String, hosts: [String]) -> CertificateProfile {
        var profile: CertificateProfile = use.profile(member: name, hosts: hosts)
        (profile.unit, profile.commonName) = (name, self[use].commonName)
        for host in self[use].hosts where !profile.hosts.contains(host) { profile.hosts.append(host) }
        return profile
    }
}
