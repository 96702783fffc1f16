/// The files that a cluster-wide setting names. A joining member keeps copies in its `pki-dir`.
public enum SettingFiles {
    public static let revocationLists: [String: String] = ["client-crl-file": "client.crl", "peer-crl-file": "peer.crl"]
    private static let tokenKeys: [String: String] = ["pub-key=": "jwt.pub", "priv-key=": "jwt.key"]

    public static var names: [String] { Array(revocationLists.values) + tokenKeys.values }

    public static func paths(of setting: String, in value: String) -> [String] {
        var paths: [String] = []
        _ = replacingPaths(of: setting, in: value) { path, _ in
            paths.append(path)
            return path
        }
        return paths
    }

    /// Returns the value with each path in it replaced.
    /// - Parameter replacement: takes the path, and the name of its copy.
    public static func replacingPaths(
        of setting: String, in value: String, with replacement: (_ path: String, _ name: String) throws -> String
    ) rethrows -> String {
        if let name = revocationLists[setting], !value.isEmpty { return try replacement(value, name) }
        guard setting == "auth-token" else { return value }
        return try value.split(separator: ",").map { option -> String in
            guard let key = tokenKeys.first(where: { option.hasPrefix($0.key) && option != $0.key }) else {
                return String(option)
            }
            return try key.key + replacement(String(option.dropFirst(key.key.count)), key.value)
        }.joined(separator: ",")
    }
}
