import Testing

@testable import HTTP

@Suite struct CleanPathTests {
    @Test(arguments: [
        ("//health", "/health"), ("/health//", "/health/"), ("/x/../health", "/health"), ("/./health", "/health"), ("/..", "/"),
        ("", "/"),
        ("//", "/"), ("/v3//kv/range", "/v3/kv/range"),
    ])
    func othersAreSentOn(path: String, clean: String) { #expect(CleanPath(from: path)?.text == clean) }

    @Test(arguments: ["/", "/health", "/readyz/", "/.well-known", "/a..b/c"])
    func cleanOnesStay(path: String) { #expect(CleanPath(from: path) == nil) }
}
