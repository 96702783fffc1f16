import Testing

@testable import HTTP

@Suite struct BrowserRulesTests {
    private static let browser = ["user-agent": "Mozilla/5.0 (X11; Linux x86_64)"]
    private static let socket = ["sec-websocket-key": "a2V5"]

    private func request(_ fields: [String: String]..., path: String = "/v2/keys") -> HTTPRequest {
        let all = fields.reduce(["host": "127.0.0.1:23790"]) { $0.merging($1) { $1 } }
        return HTTPRequest(method: "GET", target: path, fields: all.map { HTTPField($0.key, $0.value) }, version: .http11)
    }

    private func passes(_ request: HTTPRequest, _ rules: BrowserRules = BrowserRules(), isEncrypted: Bool = false) -> Bool {
        rules.refusal(of: request, isEncrypted: isEncrypted) == nil
    }

    @Test(arguments: ["http://news.example", "null", "", "http://127.0.0.1:8080", "http://127.0.0.1", "http://localhost:23790"])
    func anotherOriginIsRefused(origin: String) {
        for isEncrypted in [false, true] {
            #expect(!passes(request(["origin": origin]), isEncrypted: isEncrypted))
            #expect(!passes(request(["origin": origin], path: "/health"), isEncrypted: isEncrypted))
            #expect(!passes(request(["origin": origin, "x-forwarded-for": "::1"], Self.socket, Self.browser)))
        }
    }

    @Test func aPageWithoutAnOriginReachesOnlyTheStatus() {
        for site in ["cross-site", "same-site"] {
            #expect(!passes(request(["sec-fetch-site": site])))
            #expect(passes(request(["sec-fetch-site": site], path: "/metrics")))
        }
        #expect(passes(request(["sec-fetch-site": "none"], Self.browser)))
    }

    @Test func aBrowserCannotUseAnotherSitesName() {
        let rebound = ["host": "news.example:23790"]
        let disguised = ["user-agent": "curl/8", "accept-language": "", "connection": "keep-alive"]
        for page in [Self.browser, disguised, ["origin": "http://news.example:23790"]] {
            #expect(!passes(request(rebound, page)))
            #expect(passes(request(rebound, page), isEncrypted: true))
            #expect(passes(request(rebound, page), BrowserRules(names: ["News.Example"])))
        }
        #expect(!passes(request(rebound, ["origin": "http://news.example:23790"], Self.socket, Self.browser)))
        for host in ["localhost:1", "[::1]:1", "10.0.0.1"] {
            #expect(passes(request(["host": host, "origin": "http://" + host], Self.browser)))
        }
    }

    @Test func otherClientsMayUseAnyName() {
        let alias = ["host": "etcd.internal:23790"]
        let node = ["accept-language": "*", "connection": "keep-alive", "sec-fetch-mode": "cors"]
        for client in [[:], node, ["user-agent": "Mozilla/5.0 (Linux) PowerShell/7.4.0"]] {
            #expect(passes(request(alias, client)))
        }
        for origin in ["http://etcd.internal:23790", "ws://etcd.internal", "etcd.internal:23790", "http://localhost/"] {
            #expect(passes(request(alias, Self.socket, ["origin": origin])), "\(origin)")
        }
        #expect(passes(request(Self.socket, ["origin": "http://etcd.internal:23790", "x-forwarded-for": "127.0.0.1"])))
        #expect(!passes(request(Self.socket, ["origin": "http://news.example"])))
    }

    @Test func onlyAListedOriginMayReadTheResponse() {
        func allowed(_ request: HTTPRequest, _ rules: BrowserRules) -> String? {
            rules.fields(for: request).first { $0.name == "access-control-allow-origin" }?.value
        }
        let (listed, page) = (BrowserRules(origins: ["https://app.example:443"]), request(["origin": "https://app.example"]))
        #expect(passes(page, listed) && allowed(page, listed) == "https://app.example")
        #expect(!passes(request(["origin": "http://app.example"]), listed))
        #expect(passes(page, BrowserRules(origins: ["*"])) && allowed(page, BrowserRules(origins: ["*"])) == "*")
        #expect(allowed(request(Self.browser), BrowserRules()) == nil && allowed(request([:]), BrowserRules()) == "*")
    }

    @Test(arguments: [
        ("a", "a"), ("a:1", "a"), ("[::1]:80", "::1"), ("[::1]", "[::1]"), ("::1", "::1"), ("", ""), (":80", ""),
        ("a:b:c", "a:b:c"),
    ]) func hostsAreTakenApartAsGoDoes(host: String, name: String) {
        #expect(BrowserRules.hostname(host) == name)
    }
}
