import Configuration
import Enrolment
import LinuxHost

/// The cluster's settings, with the paths of a new member's host.
struct CopiedSettings {
    private(set) var values: [String: String] = [:]
    private(set) var warnings: [String] = []

    /// Writes the files that the settings name to `staging`, which becomes the layout's `pki-dir`.
    init(_ grant: MemberGrant, staging: PKIDirectory, _ layout: HostLayout) throws {
        let pki: PKIDirectory = layout.pki
        if grant.settingFiles == nil {
            warnings.append(
                "the inviting member runs an earlier release, which sends only its timeouts and limits: "
                    + "copy its other settings yourself, in particular client-crl-file and auth-token")
        }
        try add(grant.settings, layout) { name, value in
            try SettingFiles.replacingPaths(of: name, in: value) { _, copy in
                guard let bytes = grant.settingFiles?[copy] else { throw EnrolmentError("its file was not sent") }
                guard name != "auth-token" || !pki.path.contains(where: { $0 == "," || $0 == "=" }) else {
                    throw EnrolmentError("it cannot name a file in \(pki.path)")
                }
                try SmallFile.replace(staging.path + "/" + copy, with: bytes, permissions: 0o600, ownedLikeDirectory: true)
                Progress.note(
                    "Copied the file of \(name) to \(pki.path)/\(copy). Update it whenever you update the other members'.")
                return pki.path + "/" + copy
            }
        }
    }

    /// From a cluster record, which has none of the files that settings name.
    init(recorded: [String: String], _ file: MemberFile, staging: PKIDirectory) throws {
        let layout: HostLayout = file.layout
        try add(recorded, layout, silentAbout: Set(file.own.chosen.keys)) { name, value in
            guard Self.isRestored(name) else {
                throw EnrolmentError("the new certificates may have other names than \(value)")
            }
            return try SettingFiles.replacingPaths(of: name, in: value) { path, _ in
                guard path.hasPrefix(layout.pki.path + "/") ? layout.isStaged(path, in: staging) : PrivateFile.exists(path) else {
                    throw EnrolmentError("\(path) is neither in the backups nor on this host: put it back, and set it again")
                }
                return path
            }
        }
    }

    /// False for the lists of certificates' names.
    static func isRestored(_ name: String) -> Bool {
        MemberConfiguration.clusterWideKey(name)?.last?.hasPrefix("allowed-") != true
    }

    /// - Parameter adapt: returns the value for this host, or throws the reason to leave the setting out.
    private mutating func add(
        _ settings: [String: String], _ layout: HostLayout, silentAbout own: Set<String> = [],
        adapt: (_ name: String, _ value: String) throws -> String
    ) throws {
        for (name, value) in settings.sorted(by: { $0.key < $1.key }) {
            do {
                guard MemberConfiguration.clusterWideKey(name) != nil else {
                    throw EnrolmentError("this release does not take it from the cluster")
                }
                guard SettingsFile<MemberConfiguration>.accepts(name, value) else {
                    throw EnrolmentError("this release cannot read it")
                }
                values[name] = name == "audit-log" ? Self.auditLog(like: value, layout) : try adapt(name, value)
            } catch let error as EnrolmentError {
                if !own.contains(name) { warnings.append("\(name) is set in the cluster, but was not copied: \(error)") }
            }
        }
    }

    /// The other member's directory may not exist here, or may be closed to the unit.
    private static func auditLog(like path: String, _ layout: HostLayout) -> String {
        guard !AuditSettings.isStream(path) else { return path }
        let name: Substring = path.split(separator: "/").last.flatMap { $0.hasSuffix(".log") ? $0 : nil } ?? "audit.log"
        return (layout.usesUnits ? "/var/log/quorate-member/" : layout.state + "/") + name
    }
}
