import Enrolment
import LinuxHost

/// The configuration files that a copy has replaced on a host of the original cluster. The copy may be a mistake, so it keeps them in its
/// `pki-dir` for a later successor of the original.
struct OriginalSettings {
    let memberFile: String
    let backupFile: String

    private init(_ pki: PKIDirectory) {
        (memberFile, backupFile) = (pki.path + "/former-member.yaml", pki.path + "/former-backup.yaml")
    }

    /// nil unless the directory is that of such a copy.
    init?(keptIn pki: PKIDirectory?) {
        guard let pki else { return nil }
        self.init(pki)
        guard PrivateFile.exists(backupFile) else { return nil }
    }

    static func keep(in setup: MemberSetup) throws {
        let kept: OriginalSettings = OriginalSettings(setup.staging)
        for (file, copy) in [(setup.ownMemberConfiguration, kept.memberFile), (setup.ownBackupConfiguration, kept.backupFile)] {
            try SmallFile.replace(
                copy, with: SmallFile.contentsIfPresent(file) ?? [], permissions: 0o600, ownedLikeDirectory: true)
        }
    }
}
