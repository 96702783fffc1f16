import Configuration
import Enrolment
import LinuxHost

/// The settings that a joining member takes from the cluster, as lines of `member.yaml`.
struct CopiedSettings {
    /// By section; the top level has an empty name.
    private(set) var lines: [String: [String]] = [:]
    private(set) var warnings: [String] = []

    /// Writes the files that the settings name to `staging`, which becomes `pki`.
    init(_ grant: MemberGrant, staging: PKIDirectory, pki: PKIDirectory) throws {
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
                let value: String = try SettingFiles.replacingPaths(of: name, in: granted) { _, copy in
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
}
