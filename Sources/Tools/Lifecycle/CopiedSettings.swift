import Configuration
import Enrolment
import LinuxHost

/// The settings that a joining member takes from the cluster, as lines of `member.yaml`.
struct CopiedSettings {
    /// By section; the top level has an empty name.
    private(set) var lines: [String: [String]] = [:]
    private(set) var warnings: [String] = []

    /// Writes the files that the settings name to `staging`, which becomes the layout's `pki-dir`.
    init(_ grant: MemberGrant, staging: PKIDirectory, _ layout: HostLayout) throws {
        let pki: PKIDirectory = layout.pki
        if grant.settingFiles == nil {
            warnings.append(
                "the inviting member runs an earlier release, which sends only its timeouts and limits: "
                    + "copy its other settings yourself, in particular client-crl-file and auth-token")
        }
        for (name, granted) in grant.settings.sorted(by: { $0.key < $1.key }) {
            do {
                guard let path = MemberConfiguration.clusterWideKey(name), let key = path.last else {
                    throw EnrolmentError("this release does not take it from the cluster")
                }
                if name == "limits" {
                    guard let limits = try? TenantLimits(parsing: granted) else {
                        throw EnrolmentError("this release cannot read it")
                    }
                    lines["", default: []] += limits.lines
                    continue
                }
                let own: String = name == "audit-log" ? Self.auditLog(like: granted, layout) : granted
                let value: String = try SettingFiles.replacingPaths(of: name, in: own) { _, copy in
                    guard let bytes = grant.settingFiles?[copy] else { throw EnrolmentError("its file was not sent") }
                    guard name != "auth-token" || !pki.path.contains(where: { $0 == "," || $0 == "=" }) else {
                        throw EnrolmentError("it cannot name a file in \(pki.path)")
                    }
                    try SmallFile.replace(staging.path + "/" + copy, with: bytes, permissions: 0o600, ownedLikeDirectory: true)
                    Progress.note(
                        "Copied the file of \(name) to \(pki.path)/\(copy). Update it whenever you update the other members'.")
                    return pki.path + "/" + copy
                }
                lines[path.dropLast().joined(), default: []].append(
                    Int64(value) == nil ? GeneratedFile.line(key, value) : "\(key): \(value)")
            } catch let error as EnrolmentError { warnings.append("\(name) is set in the cluster, but was not copied: \(error)") }
        }
    }

    /// The other member's directory may not exist here, or may be closed to the unit.
    private static func auditLog(like path: String, _ layout: HostLayout) -> String {
        guard !AuditSettings.isStream(path) else { return path }
        let name: Substring = path.split(separator: "/").last.flatMap { $0.hasSuffix(".log") ? $0 : nil } ?? "audit.log"
        let own: String = (layout.usesUnits ? "/var/log/quorate-member/" : layout.state + "/") + name
        if own != path { Progress.note("The cluster is audited. This member's audit log is \(own).") }
        return own
    }
}
