/// The environment and the profile files of AWS's tools.
struct StorageProfile: Sendable, CustomReflectable {
    /// The bytes of a file, or nil where there is none.
    typealias FileReader = @Sendable (String) throws(ObjectStorageProblem) -> [UInt8]?

    /// One profile's settings. Empty values count as missing.
    struct Section {
        let name: String
        /// Those of the credentials file alone.
        let fromCredentialsFile: [String: String]
        /// Those of both files; the credentials file takes precedence.
        let all: [String: String]

        subscript(setting: String) -> String? { all[setting] }
    }

    /// The file that systemd hands over with `LoadCredential=aws-credentials:PATH`.
    static let systemdCredential = "aws-credentials"

    /// Without empty variables.
    let environment: [String: String]
    private var config = ProfileFile()
    private var credentials = ProfileFile()
    /// Where a key was looked for, for the error.
    private var places: [String] = []
    private(set) var selected = Section(name: "default", fromCredentialsFile: [:], all: [:])

    init(_ environment: [String: String], _ read: FileReader) throws(ObjectStorageProblem) {
        self.environment = environment.filter { !$0.value.isEmpty }
        config = try file("AWS_CONFIG_FILE", "config", read)
        credentials = try file("AWS_SHARED_CREDENTIALS_FILE", "credentials", read)
        guard let (variable, name) = variable("AWS_PROFILE") ?? variable("AWS_DEFAULT_PROFILE") else {
            selected = section(selected.name) ?? selected
            return
        }
        guard let named = section(name) else {
            throw ObjectStorageProblem(.settings, variable, "there is no profile \"\(name)\" in \(placesText)")
        }
        selected = named
    }

    private mutating func file(_ variable: String, _ usual: String, _ read: FileReader) throws(ObjectStorageProblem)
        -> ProfileFile
    {
        var candidates: [String] = []
        if let named = environment[variable] {
            candidates = [expandingHome(expandingVariables(named))]
        } else {
            if usual == "credentials", let folder = environment["CREDENTIALS_DIRECTORY"] {
                candidates.append("\(folder)/\(Self.systemdCredential)")
            }
            if let home = environment["HOME"] { candidates.append("\(home)/.aws/\(usual)") }
        }
        places += candidates
        for path in candidates {
            guard let bytes = try read(path) else { continue }
            do { return try ProfileFile(bytes) } catch { throw ObjectStorageProblem(.settings, path, "\(error)") }
        }
        return ProfileFile()
    }

    /// Keeps secrets out of descriptions.
    var customMirror: Mirror { Mirror(self, children: ["profile": selected.name]) }

    func expandingHome(_ path: String) -> String { path.hasPrefix("~/") ? (environment["HOME"] ?? "") + path.dropFirst() : path }

    /// `$NAME` and `${NAME}`, which neither systemd nor the kubelet expands. One that is not set stays as it is.
    private func expandingVariables(_ path: String) -> String {
        var (result, rest) = ("", path[...])
        while let character = rest.popFirst() {
            let isBraced = rest.first == "{"
            let name = rest.dropFirst(isBraced ? 1 : 0).prefix { $0.isLetter || $0.isNumber || $0 == "_" }
            guard character == "$", let value = environment[String(name)], !isBraced || rest[name.endIndex...].first == "}" else {
                result.append(character)
                continue
            }
            result += value
            rest = rest[name.endIndex...].dropFirst(isBraced ? 1 : 0)
        }
        return result
    }

    /// The first of these settings in which `[default]` and `[profile default]` differ, if the config file has both.
    func conflictInDefault(among settings: [String]) -> String? {
        guard let short = config.settings(of: "default"), let long = config.settings(of: "profile default") else { return nil }
        return settings.first { short[$0] != long[$0] }
    }

    var placesText: String { places.isEmpty ? "any file, as HOME is not set" : places.joined(separator: " or ") }

    /// nil if neither file has that profile.
    func section(_ name: String) -> Section? {
        // The config file writes "profile" before all names but one.
        let configured = config.settings(of: "profile \(name)") ?? (name == "default" ? config.settings(of: name) : nil)
        let kept = credentials.settings(of: name)?.filter { !$0.value.isEmpty }
        guard configured != nil || kept != nil else { return nil }
        let all = (configured ?? [:]).filter { !$0.value.isEmpty }.merging(kept ?? [:]) { $1 }
        return Section(name: name, fromCredentialsFile: kept ?? [:], all: all)
    }

    // MARK: Settings

    private func variable(_ name: String) -> (name: String, value: String)? { environment[name].map { (name, $0) } }

    /// From the variable `AWS_NAME`, or else from the selected profile.
    func setting(_ name: String) -> (name: String, value: String)? {
        variable("AWS_" + name.uppercased()) ?? selected[name].map { (name, $0) }
    }

    func isOn(_ setting: (name: String, value: String)?) throws(ObjectStorageProblem) -> Bool {
        guard let (name, value) = setting else { return false }
        guard let isOn = Bool(value.lowercased()) else {
            throw ObjectStorageProblem(.settings, name, "\"\(value)\": expected true or false")
        }
        return isOn
    }

    var region: String {
        let region = environment["AWS_REGION"] ?? environment["AWS_DEFAULT_REGION"] ?? selected["region"] ?? "aws-global"
        return region == "aws-global" ? "us-east-1" : region
    }

    var trustedAuthorityFile: String? { setting("ca_bundle")?.value }

    // MARK: Routes

    /// nil stands for AWS.
    private func endpoint(of service: String) throws(ObjectStorageProblem) -> ServiceAddress? {
        if try isOn(setting("ignore_configured_endpoint_urls")) { return nil }
        let nested = service + ".endpoint_url"
        let ofService = selected["services"].flatMap { config.settings(of: "services \($0)") }?[nested] ?? selected[nested]
        let inFile = [ofService, selected["endpoint_url"]].compactMap { $0 }.first { !$0.isEmpty }
        guard
            let (setting, url) = variable("AWS_ENDPOINT_URL_" + service.uppercased()) ?? variable("AWS_ENDPOINT_URL")
                ?? inFile.map({ ("endpoint_url", $0) })
        else { return nil }
        return try ServiceAddress(ConfiguredURL(setting: setting, url: url))
    }

    private func hosts(in region: String, of service: String) throws(ObjectStorageProblem) -> AWSHosts {
        let nested = service + ".use_dualstack_endpoint"
        return AWSHosts(
            region: region, usesFIPS: try isOn(setting("use_fips_endpoint")),
            usesDualStack: try isOn(selected[nested].map { (nested, $0) } ?? setting("use_dualstack_endpoint")))
    }

    private func route(to address: ServiceAddress, in region: String) throws(ObjectStorageProblem) -> ServiceRoute {
        // It may come from a server, and becomes part of a host name.
        guard !region.isEmpty, region.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "-._".contains($0)) }) else {
            throw ObjectStorageProblem(.settings, "region", "invalid region \"\(region)\"")
        }
        return ServiceRoute(address: address, proxy: try HTTPProxy(for: address, environment), region: region)
    }

    func route(toBucket bucket: String, in region: String) throws(ObjectStorageProblem) -> ServiceRoute {
        let written = selected["s3.addressing_style"] ?? "auto"
        guard let style = ServiceAddress.Style(rawValue: written.lowercased()) else {
            throw ObjectStorageProblem(.settings, "addressing_style", "\"\(written)\": expected auto, virtual or path")
        }
        if let server = try endpoint(of: "s3") {
            return try route(to: server.bucket(bucket, inHostName: style == .virtual), in: region)
        }
        return try route(to: try hosts(in: region, of: "s3").s3().bucket(bucket, inHostName: style != .path), in: region)
    }

    func routeToSTS() throws(ObjectStorageProblem) -> ServiceRoute {
        let address = if let server = try endpoint(of: "sts") { server } else { try hosts(in: region, of: "sts").sts }
        return try route(to: address, in: region)
    }
}
