import Testing

@testable import ClientAPI

@Suite struct AccessRulesTests {
    @Test func onlyListedHostsMayCall() {
        let rules = AccessRules(hosts: ["h"])
        #expect(rules.refusal(host: "h:2379") == nil)
        #expect(rules.refusal(host: "evil")?.contains("--host-whitelist \"evil\"") == true)
        #expect(rules.refusal(host: nil) != nil)
        #expect(AccessRules().refusal(host: "anything") == nil)
    }
}
