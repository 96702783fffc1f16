import Bytes
import CommandLine
import Configuration
import Enrolment
import Glibc
import LinuxHost
import LocalHost

/// The member's configuration file, or its unit's environment file, edited to use the files in `pki-dir`.
struct AdoptedSettings {
    private struct Change {
        let isPeer: Bool
        let key: String
        let field: WritableKeyPath<TransportSecurity, String>
        let value: String

        var flag: String { (isPeer ? "peer-" : "") + key }
    }

    private static let arguments: String = "DAEMON_ARGS"

    let path: String
    private let old: [UInt8]
    private let new: [UInt8]

    /// Throws unless the edited file differs in just these settings.
    /// - Parameter scratch: a directory in which the edited file is tested.
    init(_ configuration: MemberConfiguration, pki: PKIDirectory, scratch: String) throws {
        let isYAML: Bool = !configuration.configurationFile.isEmpty
        path = isYAML ? configuration.configurationFile : HostLayout.Role.member.environmentFile
        old = try SmallFile.contents(path)
        let changes: [Change] = Self.changes(configuration, pki)
        let lines: [String] = try TextLines.lines(old).map { String($0) }
        let edited: [String] =
            isYAML
            ? Self.editYAML(lines, changes, pki)
            : Self.editEnvironment(lines, EnvironmentFile.read(path)?.words(Self.arguments) ?? [], changes, pki)
        let text: String = edited.joined(separator: "\n") + "\n"
        new = Array(text.utf8)

        let candidate: String = scratch + "/settings"
        try PrivateFile.write(text, to: candidate)
        let result: MemberConfiguration? =
            isYAML ? try? .read(["--config-file", candidate], environment: [:]) : HostMember.configuration(from: candidate)
        var expected: MemberConfiguration = configuration
        for change in changes {
            let side: WritableKeyPath<MemberConfiguration, TransportSecurity> = change.isPeer ? \.peerSecurity : \.clientSecurity
            expected[keyPath: side.appending(path: change.field)] = change.value
        }
        expected.pkiDirectory = pki.path
        if let result {
            (expected.configurationFile, expected.explicitSettings) = (result.configurationFile, result.explicitSettings)
        }
        guard result == expected else {
            throw CommandFailure(
                "cannot edit \(path): write each TLS setting on a line of its own"
                    + (isYAML ? ", in YAML's block style and without anchors" : ""))
        }
    }

    var previousPath: String { path + ".before-cert-adopt" }

    func install() throws {
        // A symbolic link stays one. realpath returns a string that the caller frees.
        let target: String =
            realpath(path, nil).map { resolved in
                defer { free(resolved) }
                return String(cString: resolved)
            } ?? path
        var status: stat = stat()
        guard stat(target, &status) == 0 else { throw CommandFailure("\(path): \(String(cString: strerror(errno)))") }
        // The new file has the owner and mode of the old one before it takes its place.
        let prepared: String = target + ".adopting"
        for (bytes, file) in [(old, previousPath), (new, prepared)] {
            try SmallFile.replace(file, with: bytes, permissions: 0o600)
            guard lchown(file, status.st_uid, status.st_gid) == 0 || geteuid() != 0, chmod(file, status.st_mode & 0o777) == 0
            else {
                throw CommandFailure("\(file): \(String(cString: strerror(errno)))")
            }
        }
        try LinuxDisk().rename(prepared, to: target)
        try LinuxDisk().syncDirectory("/" + target.split(separator: "/").dropLast().joined(separator: "/"))
    }

    private static func changes(_ configuration: MemberConfiguration, _ pki: PKIDirectory) -> [Change] {
        [false, true].flatMap { isPeer -> [Change] in
            let files: [(String, WritableKeyPath<TransportSecurity, String>, String)] = [
                ("cert-file", \.certificateFile, pki.certificateFile(isPeer ? .peer : .server)),
                ("key-file", \.keyFile, pki.memberKeyFile),
                ("trusted-ca-file", \.trustedAuthorityFile, pki.bundleFile(isPeer ? .peer : .client)),
                ("client-cert-file", \.clientCertificateFile, pki.certificateFile(isPeer ? .peer : .admin)),
                ("client-key-file", \.clientKeyFile, pki.memberKeyFile),
            ]
            let dialsWithItsCertificate: Bool = isPeer && configuration.peerSecurity.clientCertificateFile.isEmpty
            return files.dropLast(dialsWithItsCertificate ? 2 : 0).map { Change(isPeer: isPeer, key: $0, field: $1, value: $2) }
        }
    }

    private static func editYAML(_ original: [String], _ changes: [Change], _ pki: PKIDirectory) -> [String] {
        func key(_ line: String) -> String { TextLines.trimmed(String(line.prefix { $0 != ":" }.filter { !"\"'".contains($0) })) }
        func isContent(_ line: String) -> Bool { line.first { $0 != " " }.map { $0 != "#" } == true }
        var lines: [String] = original.filter { key($0) != "pki-dir" }
        for isPeer in [false, true] {
            let section: String = (isPeer ? "peer" : "client") + "-transport-security"
            guard let header = lines.lastIndex(where: { key($0) == section }) else { continue }
            let outer: Substring = lines[header].prefix { $0 == " " }
            let body: ArraySlice<String> = lines[(header + 1)...].prefix { !isContent($0) || $0.hasPrefix(outer + " ") }
            let indent: String = String(body.first(where: isContent)?.prefix { $0 == " " } ?? "")
            let own: [Change] = changes.filter { $0.isPeer == isPeer }
            lines.replaceSubrange(
                body.indices,
                with: own.map { indent + GeneratedFile.line($0.key, $0.value) }
                    + body.filter { !own.map(\.key).contains(key($0)) })
            if !isPeer { lines.insert(outer + GeneratedFile.line("pki-dir", pki.path), at: header) }
        }
        return lines
    }

    /// A setting must not be both a flag and a variable, so the flags go.
    private static func editEnvironment(_ lines: [String], _ words: [String], _ changes: [Change], _ pki: PKIDirectory)
        -> [String]
    {
        var variables: [(name: String, value: String)] = changes.map {
            ("ETCD_" + String($0.flag.uppercased().map { $0 == "-" ? "_" : $0 }), $0.value)
        }
        variables.append(("QUORATE_PKI_DIR", pki.path))
        let flags: [String] = changes.map(\.flag) + ["pki-dir"]
        var (rest, kept): (ArraySlice<String>, [String]) = (words[...], [])
        while let word = rest.popFirst() {
            if !word.hasPrefix("-") || !flags.contains(String(word.drop { $0 == "-" }.prefix { $0 != "=" })) {
                kept.append(word)
            } else if !word.contains("=") {
                rest = rest.dropFirst()
            }
        }
        if kept != words {
            let escaped: [String] = kept.map {
                $0.isEmpty ? "''" : $0.map { " \t\"'\\".contains($0) ? "\\\($0)" : "\($0)" }.joined()
            }
            variables.append((arguments, escaped.joined(separator: " ")))
        }
        // An assignment that continues on the next line stays, and the later one overrides it.
        let others: [String] = lines.filter { line in
            line.hasSuffix("\\") || !line.count(where: { $0 == "\"" || $0 == "'" }).isMultiple(of: 2)
                || !variables.contains { line.hasPrefix($0.name + "=") }
        }
        return others + ["# Written by quorate cert adopt."] + variables.map { String(EnvironmentFile.line($0, $1).dropLast()) }
    }
}
