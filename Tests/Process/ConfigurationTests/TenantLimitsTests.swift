import Testing

@testable import Configuration

@Suite struct TenantLimitsTests {
    private let file = """
        limits:
          default: &usual
            requests-per-second: 1e+03
            lease-ttl: 90m
          users:
            "a: \\"b\\" #é": {<<: *usual, watchers: 5, lease-ttl: unlimited}
            10.0.0.1:
          prefixes:
            /a/: {bytes: 1536 KiB, keys: 7}
        """

    @Test func aSectionSurvivesItsWayToAJoiningMember() throws {
        let limits = try configured(file: file).configuration.limits
        #expect(
            limits.defaults == [.requests: 1_000, .leaseTTL: 5_400] && limits.prefixes == ["/a/": [.bytes: 1_572_864, .keys: 7]])
        #expect(limits.users == ["a: \"b\" #é": [.requests: 1_000, .watchers: 5, .leaseTTL: .max], "10.0.0.1": [:]])
        #expect(try configured(["--limits", limits.text]).configuration.limits == limits)
        #expect(try configured(file: limits.lines.joined(separator: "\n")).configuration.limits == limits)
    }

    @Test(arguments: [
        ("user: {}", "unknown key user;"), ("default: {keys: 1}", "unknown key keys;"), ("users: [a]", "must be a mapping"),
        ("default: {watchers: 0}", "at least 1"), ("default: {watchers: -1}", "at least 1"),
        ("default: {watchers: }", "at least 1"),
        ("prefixes: {a: {bytes: 1TB}}", "kB, KiB"), ("prefixes: {a: {bytes: 99999999999GiB}}", "whole number"),
        ("prefixes: {\"\": {keys: 1}}", "1 to 128 bytes"), ("users: {a: {}, a: {}}", "already set"),
    ])
    func aMistakeIsAnErrorWithItsLine(section: String, reason: String) throws {
        let message = try #require(refusal(file: "name: a\nlimits:\n  " + section)?.message)
        #expect(message.hasPrefix("etcd.yaml:3: limits") && message.contains(reason), "\(message)")
    }
}
