import Bytes
import CommandLine
import Configuration
import Enrolment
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
        let result: MemberConfiguration?
        if isYAML {
            var editor: ConfigurationEditor = try ConfigurationEditor(path)
            editor.set("pki-dir", to: pki.path, adds: true)
            for change in changes {
                editor.set(
                    change.key, to: change.value, in: (change.isPeer ? "peer" : "client") + "-transport-security", adds: true)
            }
            (new, result) = (Array(editor.text.utf8), editor.configuration)
        } else {
            let words: [String] = EnvironmentFile.read(path)?.words(Self.arguments) ?? []
            let text: String =
                Self.editEnvironment(try TextLines.lines(old), words, changes, pki).joined(separator: "\n")
                + "\n"
            try PrivateFile.write(text, to: scratch + "/settings")
            (new, result) = (Array(text.utf8), HostMember.configuration(from: scratch + "/settings"))
        }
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
        try FileAccess(of: path).write(old, to: previousPath)
        try FileAccess(of: path).write(new, to: path)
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
