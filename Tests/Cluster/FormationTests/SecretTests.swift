import Bytes
import Enrolment
import Host
import Testing

@testable import Formation

struct SecretTests {
    private let members: JoinSecret
    private var workers: JoinSecret { get throws { try JoinSecret(file: Array(members.proxyText.utf8)) } }
    private let report = HostReport(waitingAt: "a", name: "a", HostPromise(after: nil, peers: ["a"], drawing: 7), trace: nil)

    init() throws { members = try JoinSecret(file: Array("q3Vn0t8Zk1xw7RrB+5uYdLcE2/hJfA9sGmP4oTiWe6U=\n".utf8)) }

    private func exchange(_ secret: JoinSecret, binding: [UInt8] = [1]) throws -> SecretExchange {
        try SecretExchange(secret.body(nil), proof: secret.proof(binding: [1]), binding: binding)
    }

    @Test func bothRolesAuthenticateTheServer() throws {
        for secret in [members, try workers] {
            #expect(try HostReport(secret.content(of: exchange(secret).response(report, by: members), binding: [1])) == report)
        }
    }

    @Test func aProofHoldsForOneSession() throws {
        #expect(throws: EnrolmentError.self) { try exchange(members, binding: [2]) }
        let response = try exchange(members).response(report, by: members)
        #expect(throws: EnrolmentError.self) { try members.content(of: response, binding: [2]) }
        #expect(throws: EnrolmentError.self) { try members.content(of: response, binding: nil) }
    }

    @Test func aProofHoldsForOneRoleAndDirection() throws {
        let forWorker = try exchange(workers).response(report, by: members)
        #expect(throws: EnrolmentError.self) { try members.content(of: forWorker, binding: [1]) }
        let reflected = JSON.strings(["proof": members.proof(binding: [1])])
        #expect(throws: EnrolmentError.self) { try members.content(of: reflected, binding: [1]) }
    }

    @Test func aWorkerCanPoseNeitherAsAMemberNorAsTheCluster() throws {
        let body = JSON.fields(["member": .bool(true), "key": .string(try workers.publicKey)])
        let posing = try SecretExchange(body, proof: workers.own.sign(.init(.request, .member, binding: [1])), binding: [1])
        #expect(posing.response(report, by: members)["refusal"] != nil)
        let forged = JSON.strings(["proof": try workers.own.sign(.init(.response, .proxy, binding: [1]))])
        #expect(throws: EnrolmentError.self) { try workers.content(of: forged, binding: [1]) }
        #expect(try workers.cluster.seed.isEmpty)
    }

    @Test(arguments: [
        "", "hunter2", String(repeating: "a", count: 64), String(repeating: "changeme", count: 8),
        String(repeating: "0123456789abcdef", count: 4), "abcdefghijklmnopqrstuvwxyz0123456789",
        "<html><body>Access denied for this role</body></html>", "quorate-proxy1.AAAA",
    ])
    func aWeakSecretIsRefused(text: String) {
        #expect(throws: EnrolmentError.self) { try JoinSecret(file: Array(text.utf8)) }
    }

    @Test(arguments: [
        "${QUORATE_MEMBERS_SECRET_FROM_VAULT}", "{{vault_quorate_members_secret_value}}", "${var.k8s_etcd_p2_join_material_v2}",
        "\"{{hostvars['db1'].q_m_s|b64encode}}\"", "$ETCD_CLUSTER_MEMBERS_SHARED_KEY_FILE",
        "<put-your-members-key-here-before-use>",
        "%QUORATE_MEMBERS_SECRET_FROM_PIPELINE%", "@ETCD_CLUSTER_MEMBERS_SHARED_KEY@", "$(cat</run/keys/etcd-members-key-v2)",
        "((credhub/etcd/members/shared/key/v2))", "<%=@node['etcd']['members_key_v2']%>",
        "prod-${CLUSTER_MEMBERS_SHARED_KEY_VALUE}",
        "REPLACE_WITH_A_LONG_RANDOM_VALUE_BEFORE_USE", "ChangeThisBeforeYouDeployTheCluster",
        "op://infrastructure/quorate/members-secret",
        "__ETCD_CLUSTER_MEMBERS_SHARED_KEY__", "arn:aws:secretsmanager:eu-west-1:123456789012:secret:quorate",
        "ENC[AES256_GCM,data:q3Zr8m1Yk0N2vB7xT5uLw9aH,type:str]",
    ])
    func aPlaceholderIsWeakButStillYieldsKeys(text: String) throws {
        #expect(try JoinSecret(file: Array(text.utf8)).weakness?.contains("placeholder") == true)
    }

    @Test(arguments: ["", "quorate-secret-"]) func randomSecretsAreNotTakenForPlaceholders(prefix: String) throws {
        var random = SeededRandom(seed: 1)
        let printable = (UInt8(0x21)...0x7e).map(\.self)
        let alphanumeric = printable.filter { Character(UnicodeScalar($0)).isLetter || Character(UnicodeScalar($0)).isNumber }
        for alphabet in [printable, alphanumeric + "+/".utf8, alphanumeric + "-_".utf8, Array("0123456789abcdef".utf8)] {
            let texts = (0..<2_000).map { _ in
                prefix + String(decoding: (0..<32).compactMap { _ in alphabet.randomElement(using: &random) }, as: UTF8.self)
            }
            #expect(texts.filter(Placeholder.matches) == [])
        }
        #expect(!Placeholder.matches("granite-walrus-overcast-mandolin-pretzel-lagoon"))
    }

    @Test func theShortestRandomSecretsAreAccepted() {
        for seed in UInt64(0)..<500 {
            var random = SeededRandom(seed: seed)
            let text = (0..<16).map { _ in GoText.hexadecimal(UInt8.random(in: 0...255, using: &random)) }.joined()
            #expect(throws: Never.self, "seed \(seed)") { try JoinSecret(file: Array(text.utf8)) }
        }
    }
}
