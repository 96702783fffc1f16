import Configuration
import Digests
import Enrolment
import LinuxHost
import TLS

/// This member's settings, for a joining member and for comparison.
struct SharedSettings {
    /// A grant must fit into the joiner's limit of 1 MiB.
    private static let fileBudget: Int = 512 << 10

    let configuration: MemberConfiguration

    var comparable: [String: String] {
        // Every client may ask for this report, so values that name other clients are hashed.
        configuration.comparableSettings { Rotation.fingerprint(SHA256.digest(Array($0.utf8))) }.reduce(into: [:]) {
            result, setting in
            result[setting.key] = SettingFiles.replacingPaths(of: setting.key, in: setting.value) { path, _ in
                guard SettingFiles.revocationLists[setting.key] != nil else { return "" }
                return (try? RevocationList.fingerprint(ofFile: path)) ?? "unreadable"
            }
        }
    }

    /// Adds the settings and their files, and a warning for each setting that the joiner will lack.
    func add(to grant: inout MemberGrant, for request: MemberJoinRequest) {
        var files: [String: [UInt8]] = [:]
        for (name, value, obstacle) in configuration.chosenSettings {
            do {
                if let obstacle { throw EnrolmentError(obstacle) }
                guard request.copiesAllSettings || MemberConfiguration.firstClusterWideNames.contains(name) else {
                    throw EnrolmentError("this host has an earlier release of Quorate")
                }
                var added: [String: [UInt8]] = files
                grant.settings[name] = try SettingFiles.replacingPaths(of: name, in: value) { path, copy in
                    if SettingFiles.revocationLists[name] != nil { _ = try RevocationList.fingerprint(ofFile: path) }
                    let limit: Int = Self.fileBudget - added.values.reduce(0) { $0 + $1.count }
                    added[copy] = try SmallFile.contents(path, limit: limit, waits: false)
                    return copy
                }
                files = added
            } catch { grant.warnings.append("\(name) is set on \(configuration.name), but was not copied: \(error)") }
        }
        grant.settingFiles = files
    }
}
