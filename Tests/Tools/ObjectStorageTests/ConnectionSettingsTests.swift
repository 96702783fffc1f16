import Synchronization
import Testing

@testable import ObjectStorage

@Suite struct ConnectionSettingsTests {
    private func proxy(_ endpoint: String, _ environment: [String: String]) throws -> HTTPProxy? {
        try HTTPProxy(for: ServiceAddress(ConfiguredURL(setting: "endpoint", url: endpoint)), environment)
    }

    @Test func theSchemeSelectsTheVariable() throws {
        let environment = ["HTTP_PROXY": "plain:3128", "HTTPS_PROXY": "ignored", "https_proxy": "https://u:p+%40@[::1]/"]
        #expect(try proxy("http://s3.test", environment)?.address.description == "plain:3128")
        let secure = try #require(try proxy("https://s3.test", environment))
        #expect(secure.isSecure && secure.address.description == "[::1]:443" && secure.authorization == "Basic dTpwK0A=")
        #expect(try proxy("https://s3.test", ["HTTP_PROXY": "plain"]) == nil)
        let problem = #expect(throws: ObjectStorageProblem.self) {
            try proxy("http://s3.test", ["HTTP_PROXY": "socks5://u:secret@h"])
        }
        #expect(problem?.description.hasPrefix("HTTP_PROXY: ") == true && problem?.description.contains("secret") == false)
    }

    @Test(arguments: [
        ("s3.corp.test", "*", true), ("s3.corp.test", "a, .CORP.test", true), ("s3.corp.test", "corp.test:80", true),
        ("s3.corp.test", "corp.test:81", false), ("s3.corp.test", "orp.test", false), ("10.1.2.3", "10.0.0.0/15", true),
        ("10.2.2.3", "10.0.0.0/15", false), ("10.1.2.3", "2.3,10.0.0.0/33", false), ("[::1]", "::1", true),
        ("[::1]", "[::1]:80", true),
    ])
    func noProxyListsExceptions(host: String, list: String, isDirect: Bool) throws {
        #expect((try proxy("http://\(host)", ["HTTP_PROXY": "p", "NO_PROXY": list]) == nil) == isDirect)
    }

    @Test func plainRequestsGoToTheProxy() throws {
        let server = try LoopbackServer { _ in .answer(200) }
        defer { server.stop() }
        let direct = try LoopbackServer { _ in .answer(200) }
        defer { direct.stop() }
        let bucket = try testBucket(direct.port, ["HTTP_PROXY": "u:p@127.0.0.1:\(server.port)"])
        defer { bucket.close() }
        try bucket.write("a", [1])
        let request = try #require(server.requests.first)
        #expect(request.target == "http://127.0.0.1:\(direct.port)/bucket/some/prefix/a" && direct.requests.isEmpty)
        #expect(request.field("proxy-authorization") == "Basic dTpw")
    }

    @Test func rejectedCredentialsAreReadAgain() throws {
        let server = try LoopbackServer {
            $0.field("x-amz-security-token") == "new"
                ? .answer(200) : .answer(400, text: "<Error><Code>ExpiredToken</Code></Error>")
        }
        defer { server.stop() }
        let token = Mutex("old")
        let environment = ["AWS_ENDPOINT_URL": "http://127.0.0.1:\(server.port)", "AWS_SHARED_CREDENTIALS_FILE": "/credentials"]
        let settings = try ObjectStorageSettings(url: "s3://bucket", environment: environment) { _ in
            Array("[default]\naws_access_key_id=a\naws_secret_access_key=b\naws_session_token=\(token.withLock { $0 })\n".utf8)
        }
        let bucket = try ObjectBucket(settings)
        defer { bucket.close() }
        #expect(throws: ObjectStorageProblem.self) { try bucket.write("a", [1]) }
        token.withLock { $0 = "new" }
        for _ in 0..<2 { try bucket.write("a", [1]) }
        #expect(server.requests.map { $0.field("x-amz-security-token") } == ["old", "old", "new", "new"])
    }
}
