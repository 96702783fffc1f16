import CommandLine
import Configuration
import LinuxHost

/// `/etc/quorate/backup.yaml`, whose keys are flags. What lies in another key has both names: `keep: {daily: 7}` is `--keep-daily`.
public enum BackupFile {
    public static let usualPath: String = "/etc/quorate/backup.yaml"

    /// A file in the same directory: `init` and `join` put `member.yaml` and `backup.yaml` side by side.
    public static func sibling(_ name: String, of path: String) -> String {
        (path.lastIndex(of: "/").map { path[...$0] } ?? "") + name
    }

    public static func path(beside member: MemberConfiguration) -> String {
        member.configurationFile.isEmpty ? usualPath : sibling("backup.yaml", of: member.configurationFile)
    }

    /// Without validation; empty if the file is missing.
    public static func flags(at path: String) throws -> [String: String] {
        try SmallFile.contentsIfPresent(path).map { try flags(in: $0, path: path, known: nil) } ?? [:]
    }

    /// The values of flags, by their names. A key without a value is as good as none.
    /// - Parameter known: nil to accept any name.
    public static func flags(in bytes: [UInt8], path: String, known: [Flag]?) throws(CommandFailure) -> [String: String] {
        let file = try FlagFile(bytes, path: path)
        var values: [String: String] = [:]
        for entry in file.entries {
            if entry.value.isNull, known?.contains(where: { $0.name.hasPrefix(entry.key + "-") }) == true { continue }
            var settings = [(entry.key, entry)]
            if case .mapping(let inner, _) = entry.value { settings = inner.map { (entry.key + "-" + $0.key, $0) } }
            for (name, entry) in settings {
                let flag: Flag? = known?.first { $0.name == name }
                guard flag != nil || known == nil else {
                    throw file.failure("unknown setting \(name)", line: entry.keyLine)
                }
                guard !entry.value.isNull else { continue }
                if name == "encrypt-to" {
                    // An empty list means no encryption, unlike an empty recipient.
                    if case .sequence(let elements, _) = entry.value, elements.isEmpty { continue }
                    guard values[name] == nil else {
                        throw file.failure("encrypt-to is given twice; list all recipients in one", line: entry.keyLine)
                    }
                }
                let text = try file.text(of: entry.value)
                values[name] = flag?.value == nil ? truths[text.lowercased()] ?? text : text
            }
        }
        return values
    }

    private static let truths = ["yes": "true", "on": "true", "no": "false", "off": "false"]
}
