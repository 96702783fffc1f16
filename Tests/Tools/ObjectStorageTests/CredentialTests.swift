import Synchronization
import Testing

@testable import ObjectStorage

/// Which source is chosen, and when its credentials are renewed. The conformance tests cover the requests to the sources.
@Suite struct CredentialTests {
    private func source(_ config: String, _ variables: [String: String] = [:], credentials: String = "") throws
        -> CredentialSource
    {
        let environment = variables.merging(["HOME": "/h"]) { $1 }
        return try ObjectStorageSettings(url: "s3://bucket", environment: environment) {
            Array(($0 == "/h/.aws/config" ? config : credentials).utf8)
        }.credentialSource
    }

    private func lines(_ id: String) -> String { "aws_access_key_id = \(id)\naws_secret_access_key = s\n" }
    private func keys(_ id: String) -> CredentialSource { .keys(.init(keyID: id, secret: "s", sessionToken: "")) }

    // MARK: Sources

    @Test func eachSourcePrecedesTheNext() throws {
        var variables = [
            "AWS_ACCESS_KEY_ID": "variable", "AWS_SECRET_ACCESS_KEY": "s", "AWS_WEB_IDENTITY_TOKEN_FILE": "/token",
            "AWS_ROLE_ARN": "web",
            "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "/v2?id=1",
        ]
        var settings = ["role_arn = role\n", "credential_process = ~/get 'a b' ; c\n", lines("config")]
        var kept = "[default]\n" + lines("kept")
        func chosen() throws -> CredentialSource {
            try source("[default]\ncredential_source = Ec2InstanceMetadata\n" + settings.joined(), variables, credentials: kept)
        }
        let metadata = try ServiceAddress(ConfiguredURL(setting: "", url: "http://169.254.169.254"))
        #expect(try chosen() == keys("variable"))
        (variables["AWS_ACCESS_KEY_ID"], variables["AWS_SECRET_ACCESS_KEY"]) = (nil, nil)
        #expect(try chosen() == .role(.init(arn: "role"), assumedWith: .instanceProfile(metadata)))
        settings.removeFirst()
        #expect(try chosen() == .webIdentity(.init(arn: "web"), tokenFile: "/token"))
        variables["AWS_WEB_IDENTITY_TOKEN_FILE"] = nil
        #expect(try chosen() == keys("kept"))
        kept = ""
        #expect(try chosen() == .process(["/h/get", "a b", ";", "c"]))
        settings.removeFirst()
        #expect(try chosen() == keys("config"))
        settings.removeFirst()
        guard case .container(_, let agent, nil) = try chosen() else { throw ObjectStorageProblem(.settings, "test", "no agent") }
        #expect(agent.origin + agent.path == "http://169.254.170.2/v2?id=1")
        variables = [:]
        #expect(try chosen() == .instanceProfile(metadata))
    }

    @Test(arguments: ["  ", ""]) func aValueMayStandOnTheNextLine(indent: String) throws {
        let config =
            "[default]\nrole_arn =\n\(indent)arn:aws:iam::1:role/a=b\nsource_profile =\n\n\tbase\n[profile base]\n"
            + lines("base")
        #expect(try source(config) == .role(.init(arn: "arn:aws:iam::1:role/a=b"), assumedWith: keys("base")))
    }

    @Test func rolesFormChains() throws {
        let config = """
            [profile "outer role"]
              role_arn: arn:outer
              source_profile: inner
              external_id = "x"
              duration_seconds = 900
              role_session_name = me
            [profile inner]
            role_arn = arn:inner
            source_profile = base
            [profile base]
            role_arn = arn:base
            source_profile = base
            \(lines("base"))
            """
        let outer = CredentialSource.Role(arn: "arn:outer", sessionName: "me", externalID: "x", seconds: 900)
        let inner = CredentialSource.role(.init(arn: "arn:inner"), assumedWith: keys("base"))
        #expect(try source(config, ["AWS_DEFAULT_PROFILE": "outer role"]) == .role(outer, assumedWith: inner))
        #expect(try source(config, ["AWS_DEFAULT_PROFILE": "base", "AWS_PROFILE": "inner"]) == inner)
        #expect(try source(config, ["AWS_PROFILE": "base"]) == .role(.init(arn: "arn:base"), assumedWith: keys("base")))
    }

    @Test func aRoleMayAskForTheKeysOfTheEnvironment() throws {
        let found = try source(
            "[default]\nrole_arn = r\ncredential_source = Environment", ["AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "s"])
        #expect(found == .role(.init(arn: "r"), assumedWith: keys("a")))
    }

    @Test func profilesAreFoundAsByTheAWSCLI() throws {
        let agent = ["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "/"]
        #expect(try source("[DEFAULT]\n\(lines("inherited"))[default]", agent) == keys("inherited"))
        let variables = agent.merging(["AWS_CONFIG_FILE": "$HOME/${DIRECTORY}/config", "DIRECTORY": ".aws"]) { $1 }
        #expect(try source("[default]\n" + lines("expanded"), variables) == keys("expanded"))
    }

    /// The profile also has keys, which must not be used instead.
    @Test(arguments: [
        ("role_arn = r", "source_profile or credential_source"), ("role_arn = r\nsource_profile = x", "no profile \"x\""),
        ("role_arn = r\nsource_profile = default\nmfa_serial = m", "mfa_serial is not supported"),
        ("role_arn = r\nsource_profile = a", "never leads to credentials: default, a, b, a"),
        ("role_arn = r\ncredential_source = Environment", "AWS_ACCESS_KEY_ID is not set"),
        ("role_arn = r\ncredential_source = Ec2", "expected Environment"),
        ("role_arn = r\ncredential_source = Ec2InstanceMetadata", "AWS_EC2_METADATA_DISABLED"),
        ("sso_session = s\nsso_role_name = r", "sso_session is not supported"),
        ("login_session = s", "login_session is not supported"),
        ("[profile default]\naws_access_key_id = a\naws_secret_access_key = s", "differ in aws_access_key_id"),
        ("web_identity_token_file = /t", "needs AWS_ROLE_ARN or role_arn"), ("credential_process = 'a", "unclosed quote"),
    ])
    func anotherIdentityIsNeverUsedInstead(settings: String, reason: String) {
        let cycle = "[profile a]\nrole_arn = r\nsource_profile = b\n[profile b]\nrole_arn = r\nsource_profile = a\n"
        let problem = #expect(throws: ObjectStorageProblem.self) {
            try source("\(cycle)[default]\n\(lines("other"))\(settings)", ["AWS_EC2_METADATA_DISABLED": "true"])
        }
        #expect(problem?.kind == .settings && problem?.description.contains(reason) == true, "\(String(describing: problem))")
    }

    @Test func metadataServicesAreNotADefault() {
        #expect(throws: ObjectStorageProblem.self) { try source("") }
        #expect(throws: ObjectStorageProblem.self) {
            try source("", ["AWS_CONTAINER_CREDENTIALS_FULL_URI": "http://agent.test/"])
        }
        #expect(throws: ObjectStorageProblem.self) { try source("", ["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": ".agent.test/"]) }
    }

    // MARK: Processes

    @Test func commandsAreSplitAsByAShell() {
        #expect(CredentialProcess.words(of: #"a\ b  "c \"d\" \e" '\f' """#) == ["a b", #"c "d" \e"#, #"\f"#, ""])
        #expect(CredentialProcess.words(of: #"a \"#) == nil)
    }

    @Test(arguments: [
        ("exit 3", "status 3", 60_000), ("exec yes", "more than 1 MiB", 60_000), ("exec sleep 60", "did not finish", 50),
    ])
    func processesAreBounded(script: String, reason: String, milliseconds: Int) {
        let problem = #expect(throws: ObjectStorageProblem.self) {
            try CredentialProcess.output(of: ["sh", "-c", script], within: .milliseconds(milliseconds))
        }
        #expect(problem?.description.contains(reason) == true)
    }

    @Test(arguments: [
        "hidden", #"{"AccessKeyId":"a","SecretAccessKey":"hidden"}"#, #"{"Version":1,"SecretAccessKey":"hidden"}"#,
        #"{"Version":1,"AccessKeyId":"a\nb","SecretAccessKey":"hidden"}"#,
        #"{"Version":1,"AccessKeyId":"a","SecretAccessKey":"hidden","Expiration":"soon"}"#,
    ])
    func malformedOutputIsNotQuoted(output: String) {
        let problem = #expect(throws: ObjectStorageProblem.self) {
            try IssuedCredentials(json: Array(output.utf8), from: "process", isVersioned: true)
        }
        #expect(problem?.description.contains("hidden") == false)
    }

    // MARK: Renewal

    /// Issues credentials that are named after the time, and last an hour.
    private final class Issuer: Sendable {
        let state = Mutex((time: Int64(0), isUp: true, calls: 0, reports: 0))

        var cache: CredentialCache {
            CredentialCache(.process([]), currentSource: { nil }, report: { _ in self.state.withLock { $0.reports += 1 } }) {
                (_) throws(ObjectStorageProblem) in
                let now = self.state.withLock { state in
                    state.calls += 1
                    return state
                }
                guard now.isUp else { throw ObjectStorageProblem(.unavailable, "issuer", "down") }
                return IssuedCredentials(
                    credentials: .init(keyID: "\(now.time)", secret: "", sessionToken: ""), expiration: now.time + 3_600)
            }
        }

        func clock(at time: Int64) -> () -> Int64 {
            state.withLock { $0.time = time }
            return { time }
        }
    }

    @Test func credentialsAreRenewedEarlyAndOutlastAnOutage() throws {
        let issuer = Issuer()
        var cache = issuer.cache
        func key(at time: Int64) -> String? { try? cache.credentials(now: issuer.clock(at: time)).keyID }
        #expect([0, 2_699, 2_700].map(key) == ["0", "0", "2700"])
        issuer.state.withLock { $0.isUp = false }
        #expect([5_400, 5_401, 6_299, 6_300].map(key) == ["2700", "2700", "2700", nil])
        #expect(issuer.state.withLock { [$0.calls, $0.reports] } == [4, 2])
        issuer.state.withLock { $0.isUp = true }
        #expect(key(at: 6_305) == "6305")
    }

    @Test func onlyRejectedCredentialsAreReplacedAtOnce() throws {
        let issuer = Issuer()
        var cache = issuer.cache
        let first = try cache.credentials(now: issuer.clock(at: 0))
        func replacement(after code: String) -> String? {
            cache.replacement(for: first, after: ServerRefusal(status: 403, code: code), now: issuer.clock(at: 10))?.keyID
        }
        #expect(["AccessDenied", "ExpiredToken", "ExpiredToken"].map(replacement) == [nil, "10", "10"])
        #expect(issuer.state.withLock { $0.calls } == 2)
    }
}
