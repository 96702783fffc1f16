import CommandLine
import Configuration
import Enrolment
import LinuxHost
import Restart
import TLS

/// Makes a new member's `member.yaml` from the host's own, and refuses settings with which that member could not work.
struct MemberFile {
    typealias Values = SettingsFile<MemberConfiguration>.Values

    let own: OwnSettings<MemberConfiguration>
    /// `quorate leave` has renamed the file.
    let isRetired: Bool
    let layout: HostLayout

    private var given: MemberConfiguration { own.file.configuration }

    /// The default of another `--dir` is not the operator's choice.
    var dataDirectory: String {
        guard let path = own.chosen["data-dir"], path.hasPrefix("/"),
            given.pkiDirectory.isEmpty || path != LinuxDisk().parent(of: given.pkiDirectory) + "/member"
        else { return layout.data(.member) }
        return path
    }

    var walDirectory: String? { given.walDirectory.isEmpty ? nil : given.walDirectory }

    var walFiles: [String] {
        guard let walDirectory else { return [] }
        return ((try? LinuxDisk().list(walDirectory)) ?? []).filter { $0.hasSuffix(".wal") }.map { walDirectory + "/" + $0 }
    }

    /// What can be found before anything is changed.
    func requireNoConflict() throws {
        if given.forceNewCluster { throw own.conflict("force-new-cluster would remove the other members at each start") }
        if own.chosen["proxy", default: "off"] != "off" { throw own.conflict("proxy would start a proxy instead of a member") }
        for case (let name, let path?) in [("data-dir", dataDirectory), ("wal-dir", walDirectory)]
        where path != layout.data(.member) && !path.hasPrefix(dataDirectory + "/")
            && (!path.hasPrefix("/") || !PrivateFile.exists(LinuxDisk().parent(of: path)))
        {
            throw own.conflict("\(name) \(path) is not an absolute path in an existing directory: mount its disk, or change it")
        }
        if let file = walFiles.first {
            throw own.conflict("wal-dir holds an earlier member's \(file): move it away, or run quorate leave --force")
        }
        try own.requireLocal(given.listenMetricsURLs, of: "listen-metrics-urls")
        try own.requireLocal(given.listenClientHTTPURLs, of: "listen-client-http-urls")
        if given.pkiDirectory.isEmpty, let url = given.listenClientHTTPURLs.first(where: { !$0.isSecure && !$0.isUnixSocket }) {
            throw own.conflict("listen-client-http-urls would serve all keys at \(url), without a certificate")
        }
        for (name, value) in own.chosen {
            if let path = SettingFiles.paths(of: name, in: value).first(where: { !isCopy($0) && !PrivateFile.exists($0) }) {
                throw own.conflict("\(name) needs \(path), which does not exist")
            }
        }
    }

    /// Checks the values as a member would. The cluster's files have not arrived yet, so the settings that name them are left out.
    func requireValid(generated: Values, inherited: [String: String]) throws {
        let known: [String: String] = inherited.filter {
            MemberConfiguration.clusterWideKey($0) != nil && SettingFiles.paths(of: $0, in: $1).isEmpty
        }
        let inheritance = SettingsInheritance(own: Set(own.chosen.keys), cluster: known, isRetired: isRetired)
        let taken: Values = inheritance.taken.filter { name, _ in !generated.contains { $0.name == name } }.map { ($0, $1) }
        do {
            _ = try MemberConfiguration.read(own.file.edited(setting: generated + taken, dropping: inheritance.dropped).inputs)
        } catch { if !own.chosen.isEmpty { throw own.conflict(error.message) } }
    }

    /// An earlier `join` has put the file there.
    private func isCopy(_ path: String) -> Bool { [layout.pki.path, given.pkiDirectory].contains(LinuxDisk().parent(of: path)) }

    /// - Parameters:
    ///   - inherited: the cluster's settings; nil if they are not known.
    ///   - presets: for what neither the host nor the cluster has set.
    func text(generated: Values, inherited: [String: String]?, presets: Values, staging: PKIDirectory) throws -> String {
        var outdated: Set<String> = Set(
            own.chosen.filter { SettingFiles.paths(of: $0, in: $1).contains { isCopy($0) && !layout.isStaged($0, in: staging) } }
                .keys)
        if own.chosen["log-outputs"] == nil { outdated.insert("log-outputs") }
        let kept: Set<String> = Set(own.chosen.keys).subtracting(outdated)
        let inheritance: SettingsInheritance = .init(own: kept, cluster: inherited ?? [:], isRetired: isRetired)
        let others: Values =
            presets.filter { !kept.contains($0.name) && inheritance.taken[$0.name] == nil }
            + inheritance.taken.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
        let values: Values = generated + others.filter { other in !generated.contains { $0.name == other.name } }
        do {
            let editor: ConfigurationEditor = try own.file.edited(setting: values, dropping: outdated.union(inheritance.dropped))
            if let new = try MemberConfiguration.read(editor.inputs) {
                try PathCheck(isUnit: layout.usesUnits).run(new)
                let peerFile: String =
                    staging.issuesPeerCertificates ? staging.certificateFile(.peer) : new.peerSecurity.certificateFile
                try requireOwnNames(staging, peerCertificate: peerFile)
                if let inherited { warnOfDifferences(new, from: inherited) }
            }
            if let path = inheritance.taken["audit-log"] {
                Progress.note("The cluster is audited. This member's audit log is \(path).")
            }
            return editor.text
        } catch { throw own.chosen.isEmpty ? CommandFailure(error.message) : own.conflict(error.message) }
    }

    private func requireOwnNames(_ staging: PKIDirectory, peerCertificate: String) throws(ConfigurationError) {
        func rejects(_ use: PKIDirectory.Use, _ rules: TransportSecurity) -> Bool {
            guard
                let identity = try? TLSPeerIdentity(
                    certificateFile: use == .peer ? peerCertificate : staging.certificateFile(use))
            else { return false }
            return !rules.allowedCommonNames.isEmpty && !rules.allowedCommonNames.contains(identity.commonName)
                || !rules.allowedHostnames.isEmpty && !rules.allowedHostnames.contains(where: identity.isValid)
        }
        // `join` copies these rules, so the members would reject each other.
        if rejects(.peer, given.peerSecurity) {
            throw ConfigurationError("allowed-cn or allowed-hostname of the peers lacks this member's name or address")
        }
        if rejects(.admin, given.clientSecurity) {
            Progress.warn(
                "allowed-cn or allowed-hostname of the clients rejects this host's commands and backups, which act as root")
        }
    }

    private func warnOfDifferences(_ new: MemberConfiguration, from inherited: [String: String]) {
        let (table, changed): (SettingsTableOf<MemberConfiguration>, [String: String]) = (
            MemberConfiguration.table, new.changedValues
        )
        let (values, compared): ([String: String], [SettingTraits.Comparison]) = (new.clusterSettings, [.value, .digest])
        let names: [String] = Set(changed.keys).union(inherited.keys).filter { name in
            guard let traits = table.traits(of: name), traits.isShared, compared.contains(traits.comparison) else { return false }
            return values[name] != inherited[name] && (inherited[name] != nil || own.chosen[name] != nil)
                && SettingFiles.paths(of: name, in: values[name] ?? "").isEmpty
        }.sorted()
        if !names.isEmpty { Progress.warn("this host's settings differ from the cluster's: \(names.joined(separator: ", "))") }
    }
}
