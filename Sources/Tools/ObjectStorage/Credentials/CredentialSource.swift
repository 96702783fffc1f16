/// Where the credentials come from.
indirect enum CredentialSource: Equatable, Sendable {
    struct Role: Equatable, Sendable {
        let arn: String
        var sessionName: String?
        var externalID: String?
        var seconds: Int?
    }

    /// The `Authorization` for a container's agent. It is a secret, so it has no description.
    enum AgentToken: Equatable, Sendable, CustomReflectable {
        case text(String)
        case file(String)

        var customMirror: Mirror { Mirror(self, children: [:]) }
    }

    case keys(StorageCredentials)
    /// `credential_process`: a program and its arguments.
    case process([String])
    case role(Role, assumedWith: CredentialSource)
    case webIdentity(Role, tokenFile: String)
    /// The agent of ECS or of EKS Pod Identity.
    case container(setting: String, ServiceAddress, AgentToken?)
    /// EC2's instance metadata service.
    case instanceProfile(ServiceAddress)
}

/// Chooses the source as AWS's tools do, except that the instance profile has to be asked for. Where they would choose a source that
/// is not supported, that is an error: the next source would sign as another identity.
struct CredentialChain {
    private let profiles: StorageProfile
    private let place: String
    private var environment: [String: String] { profiles.environment }

    /// The agents of ECS and EKS, which are trusted without TLS.
    private static let agentHosts = ["169.254.170.2", "169.254.170.23", "fd00:ec2::23"]
    private static let longestRoleChain = 16

    /// - Parameter place: for errors.
    init(_ profiles: StorageProfile, for place: String) { (self.profiles, self.place) = (profiles, place) }

    private func problem(_ text: String) -> ObjectStorageProblem { ObjectStorageProblem(.settings, place, text) }

    private func problem(_ profile: StorageProfile.Section, _ text: String) -> ObjectStorageProblem {
        problem("profile \"\(profile.name)\": \(text)")
    }

    func source() throws(ObjectStorageProblem) -> CredentialSource {
        let profile = profiles.selected
        // AWS's tools reach such a role only with their --profile flag, which has no counterpart here.
        let keysAreForRole = assumesRole(profile) && profile["credential_source"]?.lowercased() == "environment"
        if !keysAreForRole, let keys = try environmentKeys() { return keys }
        try refuseIfAmbiguous(profile)
        if assumesRole(profile) { return try role(of: profile, visited: [profile.name]) }
        if let found = try ownSource(of: profile, environment) { return found }
        if let variable = ["AWS_CREDENTIAL_FILE", "BOTO_CONFIG"].first(where: { environment[$0] != nil }) {
            throw problem("\(variable) is not supported: put the key into a profile")
        }
        if let container = try container() { return container }
        if let name = profile["credential_source"] { return try namedSource(name, of: profile) }
        let unused =
            ["sso_session", "sso_start_url"].first { profile[$0] != nil }.map { "; \($0) is not supported" }
            ?? (environment["AWS_ROLE_ARN"] != nil
                ? "; AWS_ROLE_ARN needs AWS_WEB_IDENTITY_TOKEN_FILE"
                : "; for an EC2 instance profile, set credential_source = Ec2InstanceMetadata there")
        var missing: ObjectStorageProblem = problem(
            "no access key: AWS_ACCESS_KEY_ID is not set, and profile \"\(profile.name)\" has no aws_access_key_id with an "
                + "aws_secret_access_key in \(profiles.placesText)\(unused)")
        missing.lacksCredentials = true
        throw missing
    }

    /// AWS's tools disagree on which of the two sections counts.
    private func refuseIfAmbiguous(_ profile: StorageProfile.Section) throws(ObjectStorageProblem) {
        let identifying = [
            "aws_access_key_id", "role_arn", "credential_process", "credential_source", "sso_role_name", "login_session",
        ]
        guard profile.name == "default", let setting = profiles.conflictInDefault(among: identifying) else { return }
        throw problem("[default] and [profile default] in the config file differ in \(setting): merge them")
    }

    // MARK: Keys

    private func environmentKeys() throws(ObjectStorageProblem) -> CredentialSource? {
        try keys(in: environment) { $0.uppercased() }
    }

    /// - Parameter spelling: of a profile's setting in `values`.
    private func keys(in values: [String: String], spelling: (String) -> String = { $0 }) throws(ObjectStorageProblem)
        -> CredentialSource?
    {
        let (idName, secretName) = (spelling("aws_access_key_id"), spelling("aws_secret_access_key"))
        switch (values[idName], values[secretName]) {
        case (nil, nil): return nil
        case (_, nil): throw problem("\(idName) is set, but \(secretName) is not")
        case (nil, _): throw problem("\(secretName) is set, but \(idName) is not")
        case (let id?, let secret?):
            let token = values[spelling("aws_session_token")] ?? values[spelling("aws_security_token")] ?? ""
            let found = StorageCredentials(keyID: id, secret: secret, sessionToken: token)
            guard found.isPrintable else { throw problem("the access key contains whitespace or invalid characters") }
            return .keys(found)
        }
    }

    /// What a profile offers without assuming a role with another source's credentials.
    /// - Parameter variables: may override its web identity.
    private func ownSource(of profile: StorageProfile.Section, _ variables: [String: String]) throws(ObjectStorageProblem)
        -> CredentialSource?
    {
        func value(_ setting: String) -> String? { variables["AWS_" + setting.uppercased()] ?? profile[setting] }
        func refuse(_ settings: String...) throws(ObjectStorageProblem) {
            guard let setting = settings.first(where: { profile[$0] != nil }) else { return }
            throw problem(
                profile,
                "\(setting) is not supported: use another profile with "
                    + "credential_process = aws configure export-credentials --profile \(profile.name) --format process")
        }
        if let file = value("web_identity_token_file") {
            guard let arn = value("role_arn") else {
                throw problem(
                    "a web identity (AWS_WEB_IDENTITY_TOKEN_FILE, web_identity_token_file) needs AWS_ROLE_ARN or role_arn")
            }
            return .webIdentity(.init(arn: arn, sessionName: value("role_session_name")), tokenFile: profiles.expandingHome(file))
        }
        if profile["sso_account_id"] != nil || profile["sso_role_name"] != nil {
            try refuse("sso_session", "sso_start_url", "sso_account_id", "sso_role_name")
        }
        if ["aws_access_key_id", "aws_secret_access_key"].allSatisfy({ profile.fromCredentialsFile[$0] != nil }) {
            return try keys(in: profile.fromCredentialsFile)
        }
        try refuse("login_session")
        guard let command = profile["credential_process"] else { return try keys(in: profile.all) }
        guard let words = CredentialProcess.words(of: command), let program = words.first else {
            throw problem(profile, "credential_process has an unclosed quote, or ends with a backslash")
        }
        return .process([profiles.expandingHome(program)] + words.dropFirst())
    }

    // MARK: Roles

    private func assumesRole(_ profile: StorageProfile.Section) -> Bool {
        profile["role_arn"] != nil && profile["web_identity_token_file"] == nil
    }

    private func role(of profile: StorageProfile.Section, visited: [String]) throws(ObjectStorageProblem) -> CredentialSource {
        guard profile["mfa_serial"] == nil else { throw problem(profile, "mfa_serial is not supported") }
        var role = CredentialSource.Role(
            arn: profile["role_arn"] ?? "", sessionName: profile["role_session_name"], externalID: profile["external_id"])
        if let text = profile["duration_seconds"] {
            role.seconds = Int(text)
            guard role.seconds != nil else { throw problem(profile, "duration_seconds = \(text): expected a number") }
        }
        switch (profile["source_profile"], profile["credential_source"]) {
        case (let name?, nil): return .role(role, assumedWith: try sourceProfile(name, of: profile, visited: visited))
        case (nil, let name?): return .role(role, assumedWith: try namedSource(name, of: profile))
        default: throw problem(profile, "role_arn needs either source_profile or credential_source")
        }
    }

    private func sourceProfile(_ name: String, of profile: StorageProfile.Section, visited: [String]) throws(ObjectStorageProblem)
        -> CredentialSource
    {
        guard let source = profiles.section(name) else {
            throw problem(profile, "source_profile: there is no profile \"\(name)\" in \(profiles.placesText)")
        }
        try refuseIfAmbiguous(source)
        // Keys end the chain, so a profile may be its own source.
        guard assumesRole(source), source["aws_access_key_id"] == nil, source["aws_secret_access_key"] == nil else {
            if let found = try ownSource(of: source, [:]) { return found }
            if let named = source["credential_source"] { return try namedSource(named, of: source) }
            throw problem(profile, "source_profile \"\(name)\" has no credentials")
        }
        guard !visited.contains(name), visited.count < Self.longestRoleChain else {
            throw problem(profile, "source_profile never leads to credentials: \((visited + [name]).joined(separator: ", "))")
        }
        return try role(of: source, visited: visited + [name])
    }

    private func namedSource(_ name: String, of profile: StorageProfile.Section) throws(ObjectStorageProblem) -> CredentialSource
    {
        let found: (source: CredentialSource?, otherwise: String)
        switch name.lowercased() {
        case "environment": found = (try environmentKeys(), "AWS_ACCESS_KEY_ID is not set")
        case "ecscontainer":
            found = (
                try container(), "neither AWS_CONTAINER_CREDENTIALS_RELATIVE_URI nor AWS_CONTAINER_CREDENTIALS_FULL_URI is set"
            )
        case "ec2instancemetadata": found = (try instanceProfile(), "AWS_EC2_METADATA_DISABLED is true")
        default: found = (nil, "expected Environment, EcsContainer or Ec2InstanceMetadata")
        }
        guard let source = found.source else { throw problem(profile, "credential_source = \(name): \(found.otherwise)") }
        return source
    }

    // MARK: Agents

    private func container() throws(ObjectStorageProblem) -> CredentialSource? {
        let (relative, full) = ("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI")
        guard
            let endpoint = environment[relative].map({
                ConfiguredURL(setting: relative, url: "http://" + Self.agentHosts[0] + $0)
            })
                ?? environment[full].map({ ConfiguredURL(setting: full, url: $0) })
        else { return nil }
        let address = try ServiceAddress(endpoint, isResource: true)
        guard address.isSecure || address.isLoopback || Self.agentHosts.contains(address.hostName) else {
            throw problem(
                "\(endpoint.setting): without https, the host must be loopback or one of \(Self.agentHosts.joined(separator: ", "))"
            )
        }
        let token: CredentialSource.AgentToken? =
            environment["AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"].map { .file($0) }
            ?? environment["AWS_CONTAINER_AUTHORIZATION_TOKEN"].map { .text($0) }
        return .container(setting: endpoint.setting, address, token)
    }

    private func instanceProfile() throws(ObjectStorageProblem) -> CredentialSource? {
        guard environment["AWS_EC2_METADATA_DISABLED"]?.lowercased() != "true" else { return nil }
        let usesIPv6 = profiles.setting("ec2_metadata_service_endpoint_mode")?.value.lowercased() == "ipv6"
        let name = "ec2_metadata_service_endpoint"
        let (setting, url) = profiles.setting(name) ?? (name, usesIPv6 ? "http://[fd00:ec2::254]" : "http://169.254.169.254")
        return .instanceProfile(try ServiceAddress(ConfiguredURL(setting: setting, url: url)))
    }
}
