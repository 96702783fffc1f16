import HTTP
import Testing

@testable import ObjectStorage

@Suite struct SettingsTests {
    private let keys = ["AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"]

    private func settings(
        _ url: String = "s3://bucket", _ environment: [String: String], files: [String: String] = [:]
    ) throws -> ObjectStorageSettings {
        try ObjectStorageSettings(url: url, environment: environment) { files[$0].map { Array($0.utf8) } }
    }

    private func problem(
        _ url: String = "s3://bucket", _ environment: [String: String], files: [String: String] = [:]
    ) -> String {
        do {
            _ = try settings(url, environment, files: files)
            return "none"
        } catch { return "\(error)" }
    }

    // MARK: Places

    @Test func bucketsOfAWSHaveHosts() throws {
        let plain = try settings("s3://bucket/a/b/", keys.merging(["AWS_REGION": "eu-central-1"]) { $1 })
        #expect(plain.prefix == "a/b/")
        #expect(plain.route.address.host == "bucket.s3.eu-central-1.amazonaws.com")
        #expect(plain.route.address.path == "")
        #expect(plain.route.address.connect == .tcp(host: plain.route.address.host, port: 443))
        let dotted = try settings("s3://my.bucket", keys.merging(["AWS_DEFAULT_REGION": "cn-north-1"]) { $1 })
        #expect(dotted.route.address.host == "s3.cn-north-1.amazonaws.com.cn")
        #expect(dotted.route.address.path == "/my.bucket")
    }

    @Test(arguments: [
        ("http://127.0.0.1:9000", "127.0.0.1:9000", 9000, "/bucket"), ("https://store.test/", "store.test", 443, "/bucket"),
        ("http://store.test", "store.test", 80, "/bucket"), ("https://[::1]:9000", "[::1]:9000", 9000, "/bucket"),
        ("https://[::1]", "[::1]", 443, "/bucket"),
        ("https://store.test:8443/storage/v1/s3", "store.test:8443", 8443, "/storage/v1/s3/bucket"),
    ])
    func otherServersHavePaths(_ url: String, _ host: String, _ port: Int, _ path: String) throws {
        let address = try settings("s3://bucket", keys.merging(["AWS_ENDPOINT_URL": url]) { $1 }).route.address
        #expect(address.host == host)
        #expect(address.path == path)
        #expect(address.isSecure == url.hasPrefix("https"))
        guard case .tcp(_, port) = address.connect else {
            Issue.record("\(address.connect)")
            return
        }
    }

    /// The expected hosts are those of botocore.
    @Test(arguments: [
        (
            "region = us-gov-west-1\nuse_fips_endpoint = True", "bucket.s3-fips.us-gov-west-1.amazonaws.com",
            "sts.us-gov-west-1.amazonaws.com"
        ),
        (
            "region = eu-west-1\nuse_dualstack_endpoint = true", "bucket.s3.dualstack.eu-west-1.amazonaws.com",
            "sts.eu-west-1.api.aws"
        ),
        (
            "use_fips_endpoint = true\ns3 =\n use_dualstack_endpoint = true", "bucket.s3-fips.dualstack.us-east-1.amazonaws.com",
            "sts-fips.us-east-1.amazonaws.com"
        ),
        ("region = eusc-de-east-1", "bucket.s3.eusc-de-east-1.amazonaws.eu", "sts.eusc-de-east-1.amazonaws.eu"),
        (
            "region = us-iso-east-1\ns3 =\n addressing_style = path", "s3.us-iso-east-1.c2s.ic.gov/bucket",
            "sts.us-iso-east-1.c2s.ic.gov"
        ),
        (" endpoint_url = https://a.test:1/b\n s3 =\n  addressing_style = virtual", "bucket.a.test:1/b", "a.test:1"),
        ("endpoint_url = http://10.0.0.1\ns3 =\n addressing_style = virtual", "10.0.0.1/bucket", "10.0.0.1"),
        (
            "endpoint_url = http://a.test\nignore_configured_endpoint_urls = true", "bucket.s3.us-east-1.amazonaws.com",
            "sts.us-east-1.amazonaws.com"
        ),
    ])
    func partitionsAndStyles(_ profile: String, _ bucket: String, _ sts: String) throws {
        let found = try settings(
            "s3://bucket", keys.merging(["AWS_CONFIG_FILE": "/c"]) { $1 }, files: ["/c": "[default]\n" + profile])
        #expect(found.route.address.host + found.route.address.path == bucket)
        #expect(try found.profile.routeToSTS().address.host == sts)
    }

    @Test(arguments: [
        ("s3 =\n addressing_style = host", "addressing_style"), ("use_fips_endpoint = yes", "use_fips_endpoint"),
        ("region = cn-north-1\nuse_fips_endpoint = true", "use_fips_endpoint"),
    ])
    func impossibleEndpointsAreRefused(_ profile: String, _ setting: String) {
        let files = ["/c": "[default]\n" + profile]
        #expect(problem("s3://bucket", keys.merging(["AWS_CONFIG_FILE": "/c"]) { $1 }, files: files).hasPrefix(setting + ": "))
    }

    @Test(arguments: [
        "store.test", "ftp://store.test", "http://", "http://a b", "http://host:99999", "http://host:1:2", "https://::1",
    ])
    func endpointsThatAreNone(_ url: String) {
        let told = problem("s3://bucket", keys.merging(["AWS_ENDPOINT_URL_S3": url]) { $1 })
        #expect(told == "AWS_ENDPOINT_URL_S3: \"\(url)\": expected https://HOST[:PORT]")
    }

    @Test(arguments: [
        "bucket/path", "s3://", "s3:///path", "s3://ab", "s3://bück", "s3://bucket//a", "s3://bucket/a/../b", "s3://bucket/./b",
        "s3://bucket/" + String(repeating: "x", count: 1_100),
    ])
    func urlsThatAreNone(_ url: String) { #expect(problem(url, keys).hasPrefix("\(url.prefix(100))")) }

    // MARK: Credentials

    @Test func theEnvironmentComesFirst() throws {
        let files = [
            "/home/.aws/credentials": "[default]\naws_access_key_id = other\naws_secret_access_key = other\nregion = mars"
        ]
        let all = keys.merging(["HOME": "/home", "AWS_SESSION_TOKEN": "token"]) { $1 }
        let found = try settings("s3://bucket", all, files: files)
        #expect(found.keys?.keyID == "id")
        #expect(found.keys?.sessionToken == "token")
        #expect(found.route.region == "mars")
    }

    @Test func profilesOfBothFiles() throws {
        let files = [
            "/home/.aws/credentials": """
            # a comment
            [default]
            aws_access_key_id=wrong
            aws_secret_access_key=wrong

            [backup]\r
            aws_access_key_id = kept
            aws_secret_access_key = a#b;c==   # a comment
            """,
            "/home/.aws/config": """
            [profile backup]
            region = eu-west-1
            services = local
            s3 =
              addressing_style = path
            ca_bundle = /ca.pem
            [services local]
            dynamodb =
              endpoint_url = http://wrong:1
            s3 =
              endpoint_url = https://store.test:9000
            """,
        ]
        let found = try settings("s3://bucket", ["HOME": "/home", "AWS_PROFILE": "backup"], files: files)
        #expect(found.keys?.keyID == "kept")
        #expect(found.keys?.secret == "a#b;c==")
        #expect(found.route.region == "eu-west-1")
        #expect(found.route.address.host == "store.test:9000")
        #expect(found.trustedAuthorityFile == "/ca.pem")
    }

    @Test func systemdHandsOverAFile() throws {
        let files = ["/run/credentials/aws-credentials": "[default]\naws_access_key_id = unit\naws_secret_access_key = secret"]
        let found = try settings("s3://bucket", ["CREDENTIALS_DIRECTORY": "/run/credentials"], files: files)
        #expect(found.keys?.keyID == "unit")
    }

    @Test func whatIsMissingIsNamed() {
        #expect(problem("s3://bucket", ["HOME": "/home"]).contains("in /home/.aws/config or /home/.aws/credentials"))
        #expect(problem("s3://bucket", ["AWS_ACCESS_KEY_ID": "id"]).contains("AWS_SECRET_ACCESS_KEY is not"))
        #expect(problem("s3://bucket", ["AWS_SECRET_ACCESS_KEY": "id"]).contains("AWS_ACCESS_KEY_ID is not"))
        let role = ["/c": "[profile a]\nrole_arn = x"]
        #expect(
            problem("s3://bucket", ["AWS_CONFIG_FILE": "/c", "AWS_PROFILE": "a"], files: role).contains(
                "role_arn needs either source_profile"))
        #expect(
            problem("s3://bucket", ["AWS_CONFIG_FILE": "/c", "AWS_PROFILE": "b"], files: role).contains("no profile \"b\" in /c"))
        #expect(problem("s3://bucket", keys.merging(["AWS_SECRET_ACCESS_KEY": "a\nb"]) { $1 }).contains("whitespace"))
        #expect(problem("s3://bucket", keys.merging(["AWS_REGION": "a/b"]) { $1 }).contains("invalid region \"a/b\""))
    }

    @Test func secretsAreNotPrinted() throws {
        let found = try settings("s3://bucket", keys.merging(["AWS_SESSION_TOKEN": "hidden"]) { $1 })
        var dumped = ""
        dump(found, to: &dumped)
        for text in ["\(found)", String(reflecting: found), dumped] {
            #expect(!text.contains("secret") && !text.contains("hidden"), "\(text)")
            #expect(text.contains("id"))
        }
    }
}

extension ObjectStorageSettings {
    fileprivate var keys: StorageCredentials? { if case .keys(let keys) = credentialSource { keys } else { nil } }
}
