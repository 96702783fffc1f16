import Bytes
import Testing

@testable import Configuration

struct SettingsFileTests {
    private typealias File = SettingsFile<MemberConfiguration>

    private func edited(_ text: String, _ values: File.Values = [("name", "new"), ("cert-file", "/pki/server.pem")]) throws
        -> String
    {
        try File(Array(text.utf8), path: "member.yaml").edited(setting: values).text
    }

    @Test func onlyGeneratedKeysChange() throws {
        let text = """
            # Ours.
            name: old # the host
            discovery-srv: example.com
            quota-backend-bytes: 8.589934592e+09
            from-a-later-release: 1
            experimental-peer-skip-client-san-verification: true
            client-transport-security:
                auto-tls: true
                allowed-cn:
                - app

            """
        let expected = """
            # Ours.
            name: "new" # the host
            quota-backend-bytes: 8.589934592e+09
            from-a-later-release: 1
            client-transport-security:
                allowed-cn:
                - app
                cert-file: /pki/server.pem

            """
        #expect(try edited(text) == expected)
        #expect(try edited(expected) == expected)
    }

    @Test(arguments: [
        #"{"name": "old", "pre-vote": false, "client-transport-security": {"allowed-cn": ["a b"], "auto-tls": true}}"#,
        "pre-vote: no\nclient-transport-security: {allowed-cn: [a b], cert-file: /old}",
        "x: &x {allowed-cn: [a b], key-file: /old}\npre-vote: off\nclient-transport-security:\n  <<: *x",
        "\u{FEFF}---\r\nName: a\r\nname: b\r\npre-vote: false\r\nclient-transport-security:\r\n  allowed-cn: a b\r\n...\r\n",
        "  pre-vote: false\n  client-transport-security:\n    allowed-cn: >-\n      a\n      b\n---\nname: second",
    ])
    func everyFormKeepsItsSettings(text: String) throws {
        let expected = [
            "name": "new", "cert-file": "/pki/server.pem", "pre-vote": "false", "client-transport-security/allowed-cn": "a b",
        ]
        #expect(try File(Array(edited(text).utf8), path: "member.yaml").values == expected)
    }

    @Test func valuesHaveTheTypesThatEtcdExpects() throws {
        let values: File.Values = [
            ("pre-vote", "false"), ("auto-compaction-retention", "1"), ("cipher-suites", "A,B"), ("grpc-keepalive-timeout", "7s"),
        ]
        let lines = [
            "pre-vote: false", #"auto-compaction-retention: "1""#, #"cipher-suites: ["A", "B"]"#,
            "grpc-keepalive-timeout: 7000000000 # 7s",
        ]
        #expect(try edited("", values) == lines.map { $0 + "\n" }.joined())
    }

    @Test func theHostPrevailsUnlessItsFileIsRetired() {
        let own: Set = ["max-txn-ops", "auto-compaction-mode", "wal-dir"]
        let cluster = ["max-txn-ops": "256", "auto-compaction-retention": "1", "max-learners": "2"]
        let present = SettingsInheritance(own: own, cluster: cluster, isRetired: false)
        #expect(present.taken == ["max-learners": "2"] && present.dropped.isEmpty)
        let retired = SettingsInheritance(own: own, cluster: cluster, isRetired: true)
        #expect(retired.taken == cluster && retired.dropped == ["auto-compaction-mode"])
    }
}
